# The manual says what is there: every function with its arguments and result, every setting with its default,
# nothing that does not exist; and their examples run as they stand there.

use strict;
use warnings;

use File::Find;
use PaxosKV::Cluster;
use Test::More;


my $root = $ENV{TESTDIR};

sub text_of
{
	my ($file) = @_;
	open my $handle, '<', "$root/$file" or die "$file: $!";
	local $/;
	return scalar <$handle>;
}

# The pages whose SQL runs here.  The other tests of this directory run the examples on leases and recipes.
my %document = map { $_ => text_of($_) } 'README.md',
  map { "docs/$_.md" } qw(getting-started/tour reference/keys reference/settings reference/sql
  using/clients using/keys using/retries using/watches);

# The indented blocks of a text, without their indentation.
sub blocks
{
	my ($text) = @_;
	my @blocks;
	for (split /\n(?=\S)/, $text)
	{
		my ($block) = /((?:^    .*\n?|^\n)+)\z/m or next;
		$block =~ s/^    //mg;
		$block =~ s/\A\n+|\n+\z//g;
		push @blocks, "$block\n" if $block =~ /\S/;
	}
	return @blocks;
}

sub section { my ($document, $title) = @_; my ($section) = $document{$document} =~ /^##+ \Q$title\E\n(.*?)(?=^## |\z)/ms; return $section; }

my $cluster = PaxosKV::Cluster->new(nodes => 3, conf => "paxoskv.commit_timeout = '30s'\n");
$cluster->wait_until_formed;

# ---------------------------------------------------------------- functions

# As the documents write them: name(arguments) → result.
my $catalog = <<'SQL';
SELECT p.proname || '(' || regexp_replace(regexp_replace(pg_get_function_arguments(p.oid), '(, )?OUT .*', ''), '::[a-z]+(\[\])?', '', 'g')
	|| ') → ' || CASE WHEN outs IS NULL THEN replace(pg_get_function_result(p.oid), 'SETOF', 'setof')
		ELSE CASE WHEN p.proretset THEN 'setof ' ELSE '' END || '(' || outs || ')' END
FROM pg_proc p
JOIN pg_depend d ON d.classid = 'pg_proc'::regclass AND d.objid = p.oid AND d.deptype = 'e'
JOIN pg_extension e ON d.refclassid = 'pg_extension'::regclass AND d.refobjid = e.oid AND e.extname = 'paxoskv',
LATERAL (SELECT string_agg(p.proargnames[n] || ' ' || format_type(p.proallargtypes[n], NULL), ', ' ORDER BY n)
	FROM generate_subscripts(p.proargmodes, 1) n WHERE p.proargmodes[n] = 'o') AS o (outs)
WHERE p.pronamespace = 'public'::regnamespace ORDER BY 1
SQL
my @functions = split /\n/, $cluster->query(1, $catalog);
cmp_ok(scalar @functions, '>', 20, 'the extension has its functions');

# The functions that only paxosctl calls are described among the internals.
my $references = $document{'docs/reference/sql.md'} . text_of('docs/internals/paxosctl.md');
my $signatures = $references;
$signatures =~ s/\n {5,}/ /g;
# A table declares the recurring parameters once, and the signatures name them in brackets.
my %recurring = map { /^(\w+)/ => $_ } $signatures =~ /^\| `(\w+ text DEFAULT .*?)` \|/mg;
$signatures =~ s{(?: \[(, )|\[)([a-z_, ]+)\]\)}{($1 // '') . join(', ', map { $recurring{$_} // $_ } split /, /, $2) . ')'}ge;
my %documented = map { $_ => 1 } $signatures =~ /^    (paxos_\w+\(.*?\) → .*)$/mg;
my ($status) = grep { /^paxos_status\(/ } @functions;
for my $function (grep { $_ ne $status } @functions)
{
	ok(delete $documented{$function}, "the manual has $function");
}
is(join("\n", sort keys %documented), '', '... and no other');

my ($status_section) = $document{'docs/reference/sql.md'} =~ /^`paxos_status\(\)` returns .*?\n\n(.*?)\n\n/ms;
my %column = map { $_ => 1 } $status_section =~ /^\|.*?\|/mg ? map { /`(\w+)`/g } $status_section =~ /^\|(.*?)\|/mg : ();
is(join(' ', sort keys %column), join(' ', sort $status =~ /(\w+) (?:integer|text|bigint|boolean)/g), 'docs/reference/sql.md has the columns of paxos_status()');

my %function = map { /^(\w+)/ => 1 } @functions;

my $views = section('docs/reference/sql.md', 'Views');
my @views = split /\n/, $cluster->query(1, "SELECT 'paxoskv.' || viewname FROM pg_views WHERE schemaname = 'paxoskv'");
is(join(' ', grep { $views !~ /^\| .*`\Q$_\E`/m } @views), '', 'docs/reference/sql.md lists every view');

# ---------------------------------------------------------------- settings, and all other names

# "16 MB", "16384kB": one number; what has no unit stays as it is
my %unit = (ms => 1, s => 1000, min => 60_000, d => 86_400_000, B => 1, kB => 1024, MB => 1 << 20, GB => 1 << 30);
sub amount { my ($text) = @_; return $text =~ /^(\d+) ?([a-zA-Z]+)$/ && $unit{$2} ? $1 * $unit{$2} : $text; }

my %setting = map { split /\|/, $_, 2 }
  split /\n/, $cluster->query(1, "SELECT name, boot_val || coalesce(unit, '') FROM pg_settings WHERE name LIKE 'paxoskv.%'");
# pg_settings hides these, because one can contain a password, and the other is computed when it is shown.
$setting{'paxoskv.readiness'} = '';
$setting{'paxoskv.shard_conninfo'} = $cluster->query(1, 'SHOW paxoskv.shard_conninfo');
my %described;
while ($document{'docs/reference/settings.md'} =~ /^\| (`paxoskv\..*?) \| (.*?) ?\|/mg)
{
	my ($names, $default) = ($1, $2);
	my @names = map { /^paxoskv\./ ? $_ : "paxoskv.$_" } $names =~ /`([\w.]+)`/g;
	$described{$_} = 1 for @names;
	$default =~ s/`//g;
	next if $default =~ /^(?:in|its) /;    # said in words
	for my $name (@names)
	{
		is(amount($default), amount(($setting{$name} // 'no such setting') =~ s/^(0|-1)\D*$/$1/r), "docs/reference/settings.md has the default of $name: $default");
	}
}
is(join(' ', sort keys %described), join(' ', sort keys %setting), '... every setting, and no other');

my %exists = ((map { $_ => 1 } keys %setting), map { $_ => 1 } split(/\n/, $cluster->query(1, "SELECT 'paxoskv.' || relname FROM pg_class WHERE relnamespace = 'paxoskv'::regnamespace
	UNION SELECT 'paxoskv.' || typname FROM pg_type WHERE typnamespace = 'paxoskv'::regnamespace
	UNION SELECT 'paxoskv.' || proname FROM pg_proc WHERE pronamespace = 'paxoskv'::regnamespace")));
# File names, a DNS name, a deliberate typo, and a table that is created on demand.
my %not_sql = map { ("paxoskv.$_" => 1) } qw(conf default displaced_rows peer rules secret yaml);
my %named = %document;
find({ no_chdir => 1, wanted => sub { $named{$1} = text_of($1) if m{^\Q$root\E/(docs/(?!internals/).*\.md)$} } }, "$root/docs");
cmp_ok(scalar keys %named, '>', 20, 'the pages of the manual are found');
for my $name (sort keys %named)
{
	my %said = map { $_ => 1 } $named{$name} =~ /\b(paxos_[a-z_]+)\b/g;
	is(join(' ', grep { !$function{$_} } sort keys %said), '', "$name names no function that does not exist");
	%said = map { $_ => 1 } $named{$name} =~ /\b(paxoskv\.[a-z_]+)\b/g;
	is(join(' ', grep { !$exists{$_} && !$not_sql{$_} } sort keys %said), '', "... and nothing else");
}

# ---------------------------------------------------------------- programs

for ([qw(clients quickstart.py)], [qw(retries retry.py)], [qw(watches watch.py)])
{
	my ($page, $file) = ("docs/using/$_->[0].md", "examples/python/$_->[1]");
	my @shown = grep { /psycopg\.connect/ } blocks($document{$page});
	ok(@shown == 1 && index(text_of($file), $shown[0]) >= 0, "the program in $page is taken verbatim from $file");
}

# ---------------------------------------------------------------- SQL, as pasted

sub run_block
{
	my ($id, $block, $what) = @_;

	my $try = $cluster->answer($id, $block);
	ok($try->{ok}, $what) or diag "$block\n$try->{err}";
	return;
}

sub first_line { my ($block) = @_; my ($line) = $block =~ /^(?!-- )(.{1,60})/m; return $line; }

$cluster->query($_, 'CREATE TABLE orders (id int PRIMARY KEY, flag_key text)') for $cluster->ids;

# The README's first block becomes an ordinary role, and the others run as that role.
my ($login, @usage) = grep { /^[A-Z]+ / } blocks($document{'README.md'});
my ($set_role, $role) = $login =~ /^(SET ROLE (\w+);\n)/m or die "README.md does not begin its examples with SET ROLE\n";
run_block(1, $login, 'README.md: ' . first_line($login));
is($cluster->query(1, "${set_role}SELECT current_user, current_setting('is_superuser')"), "$role|off", '... which is no superuser');
cmp_ok(scalar @usage, '>', 0, '... and has examples to run');
run_block(1, $set_role . $_, "README.md, as $role: " . first_line($_)) for @usage;
is($cluster->get(2, 'apple'), 'red', '... with the effect that they describe');

for my $name (grep { $_ ne 'README.md' } sort keys %document)
{
	for my $block (grep { /^(?:-- |SELECT|CREATE (?!EXTENSION)|GRANT|REVOKE|ALTER|DO|INSERT)\b/ } blocks($document{$name}))
	{
		$block =~ s/\b4711\b(?=\);)/1/g;    # a revision that there is
		run_block(1, $block, "$name: " . first_line($block));
		$cluster->query(1, 'ALTER DATABASE postgres RESET ALL');
	}
}

# ---------------------------------------------------------------- plans

# As they are for a store and a table of some size.
$cluster->query(1, $_) for q{SELECT paxos_batch(array_agg('flags/' || i), array_agg(i::text)) FROM generate_series(1, 20000) AS i},
  q{INSERT INTO orders SELECT i, 'flags/' || i FROM generate_series(1, 1000) AS i}, 'VACUUM ANALYZE paxoskv.kv', 'ANALYZE orders';
my $plans = 0;
for my $example (map { split /\n\n/ } grep { /^EXPLAIN/ } blocks($document{'docs/using/keys.md'}))
{
	my ($statement, $plan) = $example =~ /^(EXPLAIN .*?;)\n(.*?)\n?\z/s;
	is($cluster->query(1, $statement), $plan, "the plan of $statement");
	$plans++;
}
is($plans, 3, 'docs/using/keys.md has a plan of a join, of a range and of paxos_range()');

# ---------------------------------------------------------------- the tour: failover

# "kill 3" and the like of tools/cluster are done to the test's own nodes.
my %action = (
	status => sub { $cluster->query($_, 'SELECT * FROM paxos_status()') for $cluster->up_ids },
	kill => sub { $cluster->kill($_[0]) },
	start => sub { $cluster->start($_) for grep { !$cluster->is_up($_) } $cluster->ids; $cluster->wait_until_formed; $cluster->wait_until_equal },
);
my $commands = 0;
my @lines = map { split /\n/ } blocks(section('docs/getting-started/tour.md', 'Writes and failover'));
for my $i (0 .. $#lines)
{
	my ($command, $id, $sql) = $lines[$i] =~ /^\$ tools\/cluster (\w+)(?: (\w+))?(?: -c "(.*?)")?/ or next;
	my ($error) = ($lines[ $i + 1 ] // '') =~ /^ERROR:  (.*)/;    # psql here puts the SQLSTATE before it
	$commands++;
	if ($command ne 'psql')
	{
		$action{$command}->($id);
		pass("$command " . ($id // ''));
		next;
	}
	$cluster->wait_for('it to know that it is alone', sub { $cluster->refuses($id) }) if $error;
	my $try = $error ? $cluster->try($id, $sql) : $cluster->answer($id, $sql);
	like($try->{ok} ? 'done' : $try->{err}, $error ? qr/\Q$error\E/ : qr/^done$/, $sql);
}
cmp_ok($commands, '>', 8, 'the tour has its commands');
is($cluster->get(1, 'apple'), 'red', '... with the result that the tour leads one to expect');

done_testing();
