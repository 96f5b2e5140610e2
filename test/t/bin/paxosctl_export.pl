# "paxosctl export" and "import": round trips, the files of etcd and Consul, files as people save them, and interruptions.
use strict;
use warnings;

use Encode qw(decode encode);
use JSON::PP;
use MIME::Base64 qw(encode_base64);
use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PostgreSQL::Test::Utils;
use Test::More;

my $directory = PostgreSQL::Test::Utils::tempdir();
my $file = "$directory/keys.json";
my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => "paxoskv.max_command_size = 256kB\n");
my $ctl = PaxosKV::Ctl->new($cluster);

# "status|output|errors"
sub run { my (@arguments) = @_; return join '|', $ctl->run(@arguments); }
sub run_import { my ($text, @options) = @_; return join '|', $ctl->run_with($text, 'import', '-', @options); }

sub exported { my (@options) = @_; return join ' ', map { decode_json($_)->{key} // () } split /\n/, ($ctl->run('export', '-', @options))[1]; }
sub count { my ($id) = @_; return $cluster->query($id // 1, "SELECT count(*) FROM paxos_prefix('in/')"); }
sub imported { return $cluster->query(1, "SELECT key, encode(convert_to(value, 'UTF8'), 'hex') FROM paxos_prefix('in/')"); }
sub forget { return $cluster->query(1, "SELECT paxos_delete_prefix('in/')"); }

# An export of etcd with 1,500 small keys, and then these pairs.
sub etcd_export
{
	my (@pairs) = @_;
	my @items = map { sprintf '{"key": "%s", "value": "%s"}', map { encode_base64($_, '') } @$_ } (map { [ "in/$_", $_ ] } 1 .. 1500), @pairs;
	return sprintf '{"header": {}, "kvs": [%s], "count": %d}', join(', ', @items), scalar @items;
}

sub own_export { my (@lines) = @_; return join "\n", '{"format":"paxoskv","version":1}', @lines, qq({"end":true}\n); }
sub own_key { my (%members) = @_; return encode_json({ partition => 'default', key => 'in/a', value => '', %members }); }

# ---------------------------------------------------------------- a round trip

$cluster->query(1, <<'SQL');
SELECT paxos_put('a/lasting', E'"\\\r\n\x1B \U0001F600'), paxos_put(E'a/\'"\n\u00e9', ''), paxos_put_bytea('b', '\x00ff');
SELECT paxos_put('code', '1', ttl => '400 days', partition => 'codes'), paxos_put('reserved', '1', 'paxosctl_joins');
SELECT paxos_lease_put(paxos_lease('1 h'), 'a/leased', 'up')
SQL
my $keys = q{SELECT string_agg(row(partition, key, value)::text, ' ' ORDER BY partition, key) FROM paxoskv.owned_keys
	WHERE key NOT IN ('a/leased', 'reserved')};
my $before = $cluster->query(1, $keys);

like(run('export', '--all', $file), qr/^0\|\|.*belong to a lease: 1\n.*keys exported: 4\n\z/, "--all leaves out leased keys, and paxosctl's own");
is(sprintf('%o', (stat $file)[2]), '100600', 'only the owner can read the file');
is(exported(), "a/'\"\n\x{e9} a/lasting b", 'the default partition is exported in bytewise order');
is(exported('--prefix', 'a/l'), 'a/lasting', '--prefix selects keys');
is(exported('--partition', 'codes'), 'code', 'so does --partition');
ok($cluster->wait_for('a TTL to run down', sub { run('export', '--partition', 'codes', '-') =~ /"ttl":34559\d\d\d\}/ }), 'an export has the remaining TTL');

$cluster->query(1, "SELECT paxos_clear('default'), paxos_clear('codes')");
is(run('import', $file), "0||paxosctl: keys imported: 4\n", 'the export is imported');
is($cluster->query(1, $keys), $before, '... with all keys and values');
is($cluster->query(1, "SELECT paxos_ttl('b') IS NULL, paxos_ttl('code', 'codes') BETWEEN '399 days' AND '400 days'"), 't|t', '... and TTLs');
run_import(own_export(own_key(value => 'first'), own_key(value => 'last')), '--partition', 'copy');
is($cluster->query(1, "SELECT paxos_get('in/a', 'copy')"), 'last', 'keys can go into another partition, and the last duplicate wins');

my $saved = slurp_file($file);
like(run('export', $file, '--partition', 'paxoskv:leases'), qr/^2\|.*is reserved/, 'a reserved partition is not exported');
like(run('export', $file, '--partition', 'codes', '--all'), qr/^2\|.*cannot be used together/, '--all excludes --partition');
$cluster->query(1, "SELECT paxos_put(i::text, repeat('x', 200000), 'wide') FROM generate_series(1, 3) AS i");
IPC::Run::run([ 'sh', '-c', 'ulimit -f 100; exec "$@"', 'sh', $ctl->command('export', '--all', $file) ], '2>', \my $errors);
like($errors, qr/^paxosctl: could not write to file [^\n]*\n\z/, 'an export stops if its file cannot grow');
is(join('', map { slurp_file($_) } glob "$directory/*"), $saved, '... and leaves only the earlier file');

# ---------------------------------------------------------------- roles

$cluster->query(1, <<'SQL');
CREATE ROLE mover LOGIN IN ROLE paxoskv_writer;
ALTER ROLE mover SET client_encoding = 'LATIN1';
ALTER ROLE mover SET search_path = '';
ALTER ROLE mover SET default_transaction_read_only = on;
ALTER ROLE mover SET paxoskv.in_transaction = 'error';
ALTER ROLE mover SET paxoskv.read_consistency = 'local'
SQL
my $first = PaxosKV::Ctl->new($cluster, 1);
my (undef, $usual) = $ctl->run('export', '-');
{
	local $ENV{PGCLIENTENCODING} = 'LATIN1';
	my (undef, $export) = $first->run('-U', 'mover', 'export', '-');
	is($export, $usual, "neither a role's defaults nor the client encoding change an export");
	$first->run_with($export, '-U', 'mover', 'import', '-', '--partition', 'moved');
	is(exported('--partition', 'moved'), exported(), '... or an import');
}
$cluster->query(1, "SELECT paxos_restrict('codes')");
like(join('|', $first->run('-U', 'mover', 'export', '--all', '-')), qr/^2\|\|.*permission denied.*HINT.*pg_read_all_data/s, 'hidden keys are not silently omitted');
$cluster->query(1, 'GRANT pg_read_all_data TO mover');
like(($first->run('-U', 'mover', 'export', '--all', '-'))[1], qr/"key":"code"/, '... and the hint works');

# ---------------------------------------------------------------- files as people save them

my %samples = (
	paxoskv => [ own_export(own_key(value => "\x{e9}'\\"), own_key(key => 'in/b/')), '' ],
	etcd => [
		'{"header":{"cluster_id":14841639068965178418},"kvs":[{"key":"aW4vYQ==","value":"w6knXA=="},{"key":"aW4vYi8="},'
		  . '{"key":"aW4vYw==","lease":7587900158895690249}],"count":3}',
		"paxosctl: keys skipped because they belong to a lease: 1\n" ],
	Consul => [
		'[{"key":"in/a","flags":18446744073709551615,"value":"w6knXA=="},{"key":"in/b/","flags":0,"value":null}]',
		"paxosctl: keys imported without their Consul flags: 1\n" ]);
for my $source (sort keys %samples)
{
	my ($text, $remark) = @{ $samples{$source} };
	my $windows = "\x{feff}" . decode('UTF-8', $text =~ s/([{,])"/$1\n\t"/gr =~ s/\n?\z/\n/r =~ s/\n/\r\n/gr);
	for ([ 'as written', $text ], map { [ "indented, with CRLF and a BOM, in $_", encode($_, $windows) ] } 'UTF-8', 'UTF-16LE')
	{
		is(run_import($_->[1]) . imported(), "0||${remark}paxosctl: keys imported: 2\nin/a|c3a9275c\nin/b/|", "$source, $_->[0]");
		forget();
	}
	like(run_import(substr $text, 0, -5), qr/^2\|.*line \d+: the file is truncated/, "$source, truncated");
}
like(run_import($_), qr/^0\|.*imported: 0/, "an export can be empty: $_") for '{"header": {"revision": 1}}', '[]';
like(run_import(join "\n", map { $_->[0] } values %samples), qr/^0\|.*imported: 6/s, 'a file can have several exports');
forget();

my $longest = 'in/' . 'k' x 1014;
for (
	[ 'an empty file', '', qr/standard input, line 1: the file is empty/ ],
	[ 'etcdctl without -w json', "\\x69\\x6e\n\\x31\n", qr/line 1: invalid JSON.*HINT.*-w json/s ],
	[ 'LATIN1', own_export(own_key(), qq({"key":"\xe9"})), qr/line 3: the text is not valid UTF-8/ ],
	[ 'other JSON', own_key(), qr/not the beginning of an export/ ],
	[ 'text after an export', own_export(own_key()) . "done\n", qr/line 4: invalid JSON/ ],
	[ 'a newer format', own_export() =~ s/1/2/r, qr/version of the export format/ ],
	[ 'a missing last line', own_export(own_key()) =~ s/.*\n\z//r, qr/the export is truncated/ ],
	[ 'an invalid TTL', own_export(own_key(ttl => '5 min')), qr/key "in\/a": "ttl" must be/ ],
	[ 'a null value', own_export(own_key(value => undef)), qr/key "in\/a": .*must be strings/ ],
	[ 'a reserved partition', own_export(own_key(partition => 'paxoskv:leases')), qr/key "in\/a": its partition is reserved/ ],
	[ 'merging partitions', own_export(own_key(), own_key(partition => 'p')), qr/cannot merge/, '--partition', 'default' ],
	[ '--binary for our own format', own_export(own_key()), qr/--binary applies only/, '--binary' ],
	[ 'etcdctl --limit', etcd_export() =~ s/"count"/"more": true, "count"/r, qr/the export is truncated.*--limit/s ],
	[ 'etcdctl --count-only', '{"header": {}, "count": 4}', qr/the export is truncated.*--count-only/s ],
	[ 'etcdctl --keys-only', etcd_export() =~ s/, "value": "[^"]*"//gr, qr/has no values.*--keys-only/s ],
	[ "the array of etcd's keys", etcd_export() =~ /(\[.*\])/, qr/lacks Consul's "key" or "flags"/ ],
	[ 'etcdctl txn', '{"header": {}, "succeeded": true, "responses": []}', qr/not the output of "etcdctl get"/ ],
	[ 'two namespaces', '[{"key": "in/a", "flags": 0, "value": ""}, {"key": "in/a", "flags": 0, "value": "", "namespace": "b"}]', qr/several Consul namespaces/ ],
	[ 'a value that is not encoded', '[{"key": "in/a", "flags": 0, "value": "on!"}]', qr/key "in\/a": its value is not valid base64/ ],
	[ 'a binary value', etcd_export([ 'in/logo', "\x89PNG" ]), qr/key "in\/logo": its value is not UTF-8 text\nHINT:  Use --binary/ ],
	[ 'a value with a zero byte', etcd_export([ "in/\e[2J\nHINT", "a\0b" ]), qr/key "in\/\\x1B\[2J\\nHINT": its value is not UTF-8/ ],
	[ 'a binary key', etcd_export([ "in/\xff", '' ]), qr/key "in\/\\xFF": the key is not UTF-8/ ],
	[ 'an empty key', etcd_export([ '', '' ]), qr/key "": .* empty/ ],
	[ 'a long key', etcd_export([ "${longest}k", '' ]), qr/key "${longest}k": .* longer than 1024 bytes/ ],
	[ 'a large value', etcd_export([ 'in/large', 'x' x (256 << 10) ]), qr/key "in\/large": its value is too large/ ])
{
	my ($name, $export, $error, @options) = @$_;
	like(run_import($export, @options) . count(), qr/^2\|\|.*$error.*nothing was imported\n0\z/s, "$name is refused before anything is written");
}
run_import(etcd_export([ 'in/logo', "\x89PNG\0" ]), '--binary');
is($cluster->query(1, "SELECT paxos_get_bytea('in/logo')"), '\x89504e4700', '--binary imports binary values');
forget();

# ---------------------------------------------------------------- interruptions

my $large = etcd_export([ $longest, '' ], [ 'in/largest', 'x' x ((256 << 10) - 300) ], map { [ "in/large $_", 'x' x 100_000 ] } 1 .. 3);
$cluster->query(1, "SELECT paxos_set_quota('default', max_keys => 100)");
like(run_import($large), qr/^2\|.*quota.*stopped after 0 of 1505 keys/s, 'the exit status is 2 if the first batch is refused');
$cluster->query(1, "SELECT paxos_set_quota('default', max_keys => 1200)");
like(run_import($large), qr/^3\|.*quota.*stopped after 1000 of 1505 keys, at the batch that begins with key "in\/1001"\n.*was not written/s,
	'an interrupted import says where it has stopped');
$cluster->query(1, "SELECT paxos_drop_quota('default')");
is(run_import($large) . count(), "0||paxosctl: keys imported: 1505\n1505", '... and can be run again, with more than fits into one write');

my $rows_read = q{SELECT seq_tup_read + (SELECT sum(idx_tup_read) FROM pg_stat_all_indexes WHERE relid = t.relid) FROM pg_stat_all_tables AS t
	WHERE relid = 'paxoskv.kv'::regclass AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE application_name = 'paxosctl')};
$cluster->query(1, "SELECT paxos_batch_json(jsonb_object_agg('many/' || i, ''::text)) FROM generate_series(1, 20000) AS i GROUP BY i / 1000");
$cluster->query(1, 'ANALYZE paxoskv.kv');
my $read_before = $cluster->wait_for('the statistics', sub { $cluster->query(1, $rows_read) });
{
	local $ENV{PGAPPNAME} = 'paxosctl';
	is(join(' ', ($first->run('export', '--all', '--prefix', 'a/l', '-'))[1] =~ /"partition":"(\w+)"/g), 'default moved', '--prefix selects keys of all partitions');
}
cmp_ok($cluster->wait_for('the statistics', sub { $cluster->query(1, $rows_read) }) - $read_before, '<', 10000, '... without reading the others');

my $leader = $cluster->leader;
my ($follower, $other) = grep { $_ != $leader } $cluster->ids;

# Returns an import whose first batch has been committed, but which the first of these nodes does not acknowledge.
sub stuck_import
{
	my (@ids) = @_;
	forget();
	$cluster->wait_until_equal;
	PaxosKV::Cluster::write_lines($file, etcd_export());
	$cluster->suspend_at($ids[0], 'batch_uncommitted');
	my $run = PaxosKV::Ctl->new($cluster, @ids)->start('import', $file, '--timeout', @ids > 1 ? $cluster->patience : 10);
	$cluster->wait_until_suspended($ids[0]);
	my $needs_id = q{SELECT count(*) FROM pg_stat_activity
		WHERE query ~ 'paxos_request_id' AND wait_event_type = 'Extension' AND query_start < now() - interval '1 s'};
	$cluster->wait_for('the first batch', sub { count($other) || $cluster->query($ids[0], $needs_id) });
	return $run if count($other);

	# The node has stopped at one of the lease keeper's commands instead, so the import could not even begin.
	$run->{handle}->kill_kill;
	$cluster->resume($ids[0]);
	return stuck_import(@ids);
}

my $run = stuck_import($follower);
$run->{handle}->signal('INT');
$cluster->wait_for('the cancellation', sub { $cluster->query($follower, q{SELECT count(*) FROM pg_stat_activity WHERE query ~ '^SELECT outcome'}) });
$cluster->resume($follower);
like(join('|', PaxosKV::Ctl::finish($run), count()), qr/^3\|.*stopped after 1000 of 1500 keys.*\|1000\z/s, 'Ctrl-C stops an import, and settles its last batch');

$run = stuck_import($follower);
$cluster->kill($follower);
like(join('|', PaxosKV::Ctl::finish($run)), qr/^3\|.*stopped after 0 of 1500 keys.*not known whether/s, 'an unknown outcome is reported as such');
$cluster->start($follower);

$run = stuck_import($leader, $other);
$cluster->kill($leader);
is(join('|', PaxosKV::Ctl::finish($run)), "0||paxosctl: keys imported: 1500\n", 'an import survives the loss of the leader');
is($cluster->query($other, "SELECT count(*) FROM paxos_prefix('in/') WHERE revision = create_revision"), 1500, '... and writes each key once');

done_testing();
