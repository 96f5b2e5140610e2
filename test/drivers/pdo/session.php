<?php
// The PDO client of test/drivers/sessions, which describes its input and output.

const INSERT = "INSERT INTO events (key, moods) VALUES (?, '{sad,glad}')";

// PDO frees the statement with DEALLOCATE, and ignores any error of that.
function statement(PDO $db, string $key): void
{
    $db->prepare(INSERT)->execute([$key]);
}

function transaction(PDO $db, string $key): void
{
    $db->beginTransaction();
    statement($db, $key);
    statement($db, $key);
    $db->commit();
}

$url = parse_url($argv[1]);
$db = new PDO("pgsql:host={$url['host']};port={$url['port']};dbname=postgres");
$db->exec('SET search_path = shop');
while ([$step, $key] = fscanf(STDIN, '%s %s')) {
    try {
        match ($step) {
            'statement', 'transaction' => $step($db, $key),
            'batch' => $db->exec(str_repeat(str_replace('?', $db->quote($key), INSERT) . ';', 2)),
            'copy' => $db->pgsqlCopyFromArray('events (key, moods)', array_fill(0, 2, "$key\t{sad,glad}")),
        };
        echo "00000\n";
    } catch (PDOException $error) {
        echo $error->getCode(), ' ', strtr($error->getMessage(), "\n", ' '), "\n";
        if ($db->inTransaction()) {
            $db->rollBack();
        }
    }
}
