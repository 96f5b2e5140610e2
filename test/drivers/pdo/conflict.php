<?php
// A transaction on a multi-writer table loses a conflict while it is idle, so that a DEALLOCATE, whose result PDO ignores, gets
// the first error.  The argument is a connection string.  Prints nothing if commit() reports the loss.

const UPDATE = 'UPDATE replicated.stock SET n = n + 1';

$loser = new PDO("pgsql:$argv[1]");
$loser->exec("SELECT paxos_define('CREATE TABLE stock (id int PRIMARY KEY, n int)')");
$loser->exec('INSERT INTO replicated.stock VALUES (1, 0)');
$apply = $loser->query("SELECT pid FROM pg_stat_activity WHERE backend_type = 'paxoskv apply worker'")->fetchColumn();
$winner = pg_connect($argv[1]);
pg_query($winner, 'BEGIN;' . UPDATE);
$loser->beginTransaction();
$loser->exec('TABLE replicated.stock');

// The loser locks the row after the winner's COMMIT has released it, and before apply writes it.
$statement = $loser->prepare(UPDATE);
exec("kill -STOP $apply");
try {
    pg_send_query($winner, 'COMMIT');
    $statement->execute();
} finally {
    exec("kill -CONT $apply");
}
pg_get_result($winner);
unset($statement);
try {
    $loser->commit();
    $state = '00000';
} catch (PDOException $error) {
    $state = $error->getCode();
}
$stored = $loser->query('SELECT n FROM replicated.stock')->fetchColumn();
if ($state !== '40001' || $stored != 1) {
    echo "commit() reported $state, and $stored of 2 updates are stored\n";
}
