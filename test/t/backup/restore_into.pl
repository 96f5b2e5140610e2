# "paxosctl restore --into" a database that already has contents, of its own or from an earlier restore.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Node;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

local $ENV{TMPDIR} = PostgreSQL::Test::Utils::tempdir_short();
my $cluster = PaxosKV::Primary->new(nodes => 1);
my $check = q{CHECK (current_setting('is_superuser') = 'off')};
$cluster->put(1, $_, 'x') for qw(a/1 b/1);
$cluster->as_app(
	qq{
	CREATE TABLE ancient AS SELECT 1 AS n;
	CREATE TABLE heir (CONSTRAINT own CHECK (n > 0)) INHERITS (ancient);
	CREATE TABLE parted (n int $check) PARTITION BY LIST (n);
	CREATE TABLE part PARTITION OF parted DEFAULT;
	CREATE TABLE parent (n int $check, CONSTRAINT twice $check);
	CREATE TABLE child (CONSTRAINT twice $check) INHERITS (parent);
	INSERT INTO part VALUES (1);
	INSERT INTO child VALUES (1)});
my $file = $cluster->back_up;

# After two billion transactions, the xmin of a frozen row appears to be in the future.
my $plain = PaxosKV::Node->new('plain');
$plain->init;
$plain->append_conf('postgresql.conf', 'autovacuum = off');
$plain->start;
$plain->safe_psql('postgres', 'CREATE TABLE ancient (n int CONSTRAINT own CHECK (n > 0)); VACUUM FREEZE');
$plain->stop;
system_or_bail($plain->installed_command('pg_resetwal'), '-x', 0x90000000, '-u', 0x90000000, $plain->data_dir);
$plain->start;

my $ctl = PaxosKV::Ctl->new($cluster);
sub restore { return join ' ', $ctl->run('restore', $file, '--into', $plain->connstr('postgres'), @_); }

like(restore('--table', 'ancient'), qr/^0 /, 'a very old table is restored');
is($plain->safe_psql('postgres', "SELECT convalidated FROM pg_constraint WHERE conname = 'own'"), 't', '... and keeps its constraint');
like(restore('--table', 'heir'), qr/^0 /, '... which a restored child can repeat');

restore('--prefix', 'a/');
$plain->safe_psql('postgres', "INSERT INTO restored_keys VALUES ('default', 'b/2'), ('other', 'b/3')");
restore('--prefix', 'b/');
is($plain->safe_psql('postgres', 'SELECT key FROM restored_keys ORDER BY 1'), "a/1\nb/1\nb/3", 'only selected keys are deleted');

like(restore('--table', $_), qr/^0 /, "table $_ is restored") for qw(parted parent);
$plain->safe_psql('postgres', 'TRUNCATE part');
like(restore('--table', $_), qr/^0 /, "the inherited constraints of table $_ do not run as the restoring role") for qw(part child);
is($plain->safe_psql('postgres', "SELECT count(*) FROM pg_constraint WHERE conrelid::regclass::text IN ('part', 'child')"),
	3, '... but exist afterwards');

done_testing();
