# A replicated login trigger cannot write on a secondary.  That must not keep administrators out, nor let other roles bypass it.

use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use Test::More;

plan skip_all => 'login triggers need PostgreSQL 17' if (`pg_config --version` =~ /(\d+)/)[0] < 17;

my $cluster = PaxosKV::Primary->new(nodes => 2, replicate => 0);

sub trigger_function
{
	my ($handler) = @_;
	return <<"SQL";
CREATE OR REPLACE FUNCTION on_login() RETURNS event_trigger SECURITY DEFINER LANGUAGE plpgsql AS \$\$BEGIN
	BEGIN INSERT INTO public.logins VALUES (session_user); $handler END;
	IF session_user = 'banned' THEN RAISE 'not allowed'; END IF;
END\$\$;
SQL
}

sub login_error
{
	my ($id, $role) = @_;
	local $ENV{PGUSER} = $role;
	return $cluster->try($id, 'SELECT')->{err};
}

$cluster->query(1, 'CREATE TABLE logins (who name);' . trigger_function('') . <<'SQL');
CREATE EVENT TRIGGER on_login ON login EXECUTE FUNCTION on_login();
ALTER EVENT TRIGGER on_login ENABLE ALWAYS;
SQL
my $ctl = PaxosKV::Ctl->new($cluster, 1);
like(($ctl->run('replicate', '--dry-run'))[2], qr/WARNING:  .*on_login\nHINT:  .*read_only_sql_transaction/,
	'"replicate" warns about the trigger');
$ctl->run('replicate', 'public');
$cluster->query(1, 'CREATE ROLE reader LOGIN; CREATE ROLE banned LOGIN');
$cluster->wait_for('the copy', sub { login_error(2, 'reader') =~ /on a secondary|read-only/ });
is($cluster->try(2, 'SELECT')->{err}, '', 'a superuser can still log in on a secondary');
my $count = $cluster->query(1, 'SELECT count(*) FROM logins');
cmp_ok($cluster->query(1, 'SELECT count(*) FROM logins'), '>', $count, '... but fires the trigger on the primary');

$cluster->query(1, trigger_function('EXCEPTION WHEN read_only_sql_transaction THEN NULL;'));
$cluster->query(2, 'SELECT paxos_sync()');
is(login_error(2, 'reader'), '', 'with the hint, so can other roles');
like(login_error(2, 'banned'), qr/not allowed/, '... unless the trigger rejects them');

done_testing();
