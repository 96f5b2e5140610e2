# The SQL functions of docs/using/recipes.md work as printed, for concurrent clients on all nodes and when a reply is lost.

use strict;
use warnings;

use List::Util qw(sum0);
use MIME::Base64 qw(encode_base64);
use PaxosKV::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $recipes = slurp_file("$ENV{TESTDIR}/docs/using/recipes.md");
my $sql = join '', map { s/^    //r } grep { /^(?:    |$)/ } split /^/, $recipes;
my @definitions = $sql =~ /^(CREATE (?:TABLE .*?\);|FUNCTION .*?^(?:END )?\$\$;|FUNCTION [^\n]*\n[^\n]*\$\$;)\n)/msg;

my $cluster = PaxosKV::Cluster->new(nodes => 3);
my @ids = $cluster->ids;
$cluster->wait_until_formed;
$cluster->age_if_asked;
for my $id (@ids) { $cluster->query($id, $_) for @definitions; }
is($cluster->query(1, "SELECT count(*) FROM pg_proc WHERE pronamespace = 'public'::regnamespace AND prolang <> 13 AND probin IS NULL AND proname NOT LIKE 'paxos\\_%'"),
	scalar(() = $recipes =~ /^    CREATE FUNCTION/mg), 'each function of the page is created');

sub text { return join ', ', map { "$_->{state} @{ $_->{rows} }" } @_; }

# Those of the answers that are no NULL and no false.
sub won { return grep { ($_->{value} // '') !~ /^f?$/ } @_; }

sub same { my ($query, $expected, $name, $id) = @_; return is($cluster->query($id // 1, $query), $expected, $name); }

# ---------------------------------------------------------------- a value that others change

my @answers = $cluster->at_once(map { "SELECT put_if('plan', 0, 'of $_')" } 1 .. 6);
is(scalar(won(@answers)), 1, 'of six who write one does') or diag text(@answers);
my ($first) = map { $_->{value} } won(@answers);
same("SELECT revision FROM paxos_get_row('plan')", $first, "... and knows the revision", $_) for @ids;
@answers = $cluster->at_once(map { "SELECT put_if('plan', $first, 'second of $_')" } 1 .. 6);
is(scalar(won(@answers)), 1, 'of six who have seen that one of them writes the next') or diag text(@answers);

# The answer is lost: node 1 has the command chosen and does not come to apply it.
my ($lost, $name);
for my $attempt (1 .. 10)
{
	my $slow = $cluster->worker_pid(1, 'apply');
	$name = "lost $attempt";
	CORE::kill('STOP', $slow);
	$lost = $cluster->try(1, "SET paxoskv.commit_timeout = '2s'; SELECT put_if('$name', 0, 'me', request_id => '$name')");
	CORE::kill('CONT', $slow);
	last if $lost->{state} eq '40003';
}
is($lost->{state}, '40003', 'the outcome of a put_if is unknown');
my $revision = $cluster->query(2, "SELECT put_if('$name', 0, 'me', request_id => '$name')");
like($revision, qr/^[1-9]\d*$/, '... the same call at another node gives the revision');
same("SELECT revision, revision = create_revision FROM paxos_get_row('$name')", "$revision|t", '... of its one effect');
same("SELECT put_if('$name', 0, 'another') IS NULL", 't', '... and nobody else has written');

# ---------------------------------------------------------------- a counter

@answers = $cluster->at_once(("SELECT count(paxos_increment('counter')) FROM generate_series(1, 20)") x 6);
is($cluster->get(3, 'counter'), 120, 'six clients count to twenty each, and every count counts') or diag text(@answers);
@answers = $cluster->at_once(("SELECT paxos_increment('counter', request_id => 'vote 1')") x 6);
is(join(' ', map { $_->{value} } @answers), join(' ', (121) x 6), 'one thing that six count at once is counted once');
same("SELECT paxos_increment('counter', request_id => 'vote 2'), paxos_increment('counter', request_id => 'vote 1'), paxos_get('counter')", '122|121|122', '... and later, too', 2);

# ---------------------------------------------------------------- a unique name

@answers = $cluster->at_once(map { "SELECT reserve_name('alice', '$_')" } 1 .. 6);
is(scalar(won(@answers)), 1, 'one of six gets the name') or diag text(@answers);
my $owner = $cluster->get(1, 'names/alice');
same("SELECT string_agg(key, ' ') FROM paxos_prefix('users/')", "users/$owner", '... and it alone has both keys', 2);
same("SELECT reserve_name('alice', '$owner'), reserve_name('alice', 'x')", 't|f', '... who asks again hears the same', 3);

# ---------------------------------------------------------------- a feature flag

my ($flags) = $recipes =~ /^## Feature flags\n(.*?)(?=^## |\z)/ms;
like($cluster->query(1, join "\n", $flags =~ /^    (SELECT .*)/mg), qr/^\d+\nt\z/, 'the example turns a flag on');
$cluster->query(2, "SELECT paxos_put('flags/dark', true)");
same("SELECT is_enabled('dark'), is_enabled('none')", 't|f', 'a flag is on, another one nobody has set', 2);
$cluster->query(3, "SELECT paxos_put('flags/dark', false)");
$cluster->wait_for('it to be off elsewhere', sub { $cluster->query(1, "SELECT is_enabled('dark')") eq 'f' });

# ---------------------------------------------------------------- sessions

sub statements_of
{
	my ($section) = $recipes =~ /^## $_[0]\n(.*?)(?=^## |\z)/ms;
	return $section =~ /^    (SELECT .*?);/msg;
}

my ($login, $request, $logout) = statements_of('Login sessions');
$cluster->query(1, $login =~ s/30 min/1 min/r);
same("$request; SELECT paxos_ttl('sessions/' || encode(sha256('the cookie'), 'hex')) > '20 min'", "alice\nt", 'a session is known to all, and each request prolongs it', 2);
same("$logout; $request", 't', '... until the logout', 3);

# ---------------------------------------------------------------- a rate limit

my ($limit) = map { s/1 min/1 hour/r } statements_of('Rate limits');
@answers = $cluster->at_once(("SELECT count(*) FILTER (WHERE is_admitted) FROM ($limit FROM generate_series(1, 20)) AS calls") x 6);
is(sum0(map { $_->{value} } @answers), 100, 'six clients are admitted a hundred times together');

# ---------------------------------------------------------------- an import

my ($import) = $recipes =~ /^(    \\set export .*?;)$/ms;
my $file = PostgreSQL::Test::Utils::tempdir() . '/export.json';

# Returns what psql prints.
sub run_import
{
	my ($export, $arguments) = @_;
	PaxosKV::Cluster::write_lines($file, $export);
	my $answer = $cluster->try(1, $import =~ s/export\.json/$file/r =~ s/\);/${\($arguments \/\/ '')});/r);
	return $answer->{ok} ? $answer->{out} : $answer->{err};
}

# An export of etcd with 2,500 small keys, and then these pairs.
sub etcd_export
{
	my @items = map { sprintf '{"key": "%s", "value": "%s"}', map { encode_base64($_, '') } @$_ } (map { [ "in/$_", $_ ] } 1 .. 2500), @_;
	return sprintf '{"header": {}, "kvs": [%s], "count": %d}', join(', ', @items), scalar @items;
}

for ([ etcd => '{"header": {}, "kvs": [{"key": "aW4vYQ==", "value": "w6knXA=="}, {"key": "aW4vYg=="}, {"key": "aW4vYw==", "lease": 7}], "count": 3}' ],
	[ Consul => qq{[\r\n\t{"key": "in/a", "flags": 0, "value": "w6knXA=="},\r\n\t{"key": "in/b", "flags": 0, "value": ""}\r\n]\r\n} ])
{
	my ($name, $export) = @$_;
	is(run_import($export), 2, "an export of $name is imported");
	same("SELECT key, encode(convert_to(value, 'UTF8'), 'hex') FROM paxos_prefix('in/')", "in/a|c3a9275c\nin/b|", '... with its values');
	$cluster->query(1, "SELECT paxos_delete_prefix('in/')");
}
is(run_import($_), 0, "so is the empty export $_") for '{"header": {"revision": 1}}', '[]';

my $longest = 'in/' . 'k' x 1014;
for ([ 'a truncated export', etcd_export() =~ s/"count"/"more": true, "count"/r, qr/the export is truncated/ ],
	[ 'a binary value', etcd_export([ 'in/logo', "\x89PNG" ]), qr/nothing was imported: key "in\/logo": invalid byte sequence/ ],
	[ 'a value with a zero byte', etcd_export([ 'in/zero', "a\0b" ]), qr/nothing was imported: key "in\/zero": invalid byte sequence/ ],
	[ 'a binary key', etcd_export([ "in/\xff", '' ]), qr/nothing was imported: key "in\/\\377": invalid byte sequence/ ],
	[ 'a long key', etcd_export([ "${longest}k", '' ]), qr/nothing was imported: key "${longest}k": a key must have/ ],
	[ 'a large value', etcd_export([ 'in/large', 'x' x (4 << 20) ]), qr/nothing was imported: key "in\/large": its value is too large/ ])
{
	my ($name, $export, $error) = @$_;
	like(run_import($export), $error, "$name is refused");
	same("SELECT count(*) FROM paxos_prefix('in/')", 0, '... before anything is written');
}

my $large = etcd_export([ $longest, '' ], [ 'in/largest', 'x' x ((4 << 20) - 1200) ], map { [ "in/large $_", 'x' x 1_500_000 ] } 1 .. 3);
$cluster->query(1, "SELECT paxos_set_quota('default', max_keys => 1500)");
like(run_import($large), qr/53400: the import has stopped at the batch that begins with key "in\/1001"/, 'an interrupted import says where it has stopped');
$cluster->query(1, "SELECT paxos_drop_quota('default')");
is(run_import($large), 2505, '... and can be run again, with more than fits into one write');
same("SELECT count(*) FROM paxos_prefix('in/')", 2505, '... which completes it');
run_import(etcd_export([ 'in/logo', "\x89PNG\0" ]), ', as_binary => true');
same("SELECT paxos_get_bytea('in/logo')", '\x89504e4700', 'binary values can be imported as such');

# ---------------------------------------------------------------- docs/using/history.md

my @examples = slurp_file("$ENV{TESTDIR}/docs/using/history.md") =~ /^    (.*)/mg;
like($cluster->node(2)->safe_psql('postgres', join "\n", @examples), qr/\|put\|10\|.*\|put\|0\|.*^10\nconfig\/limit\|10$/ms, 'the examples of the history');
same("SELECT key, value FROM paxos_prefix('config/')", 'config/limit|10', '... undo the change');

$cluster->wait_until_equal;
done_testing();
