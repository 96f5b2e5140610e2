package PaxosKV::Dump;

# What pg_dump shows of a whole database, by object, for comparing servers without relying on paxoskv.  Roles, the database's
# properties and the rows of materialized views are included; paxoskv's own objects are not.
#
#   is(PaxosKV::Dump->new($secondary)->differences(PaxosKV::Dump->new($primary)), '');

use strict;
use warnings;

use IPC::Run;
use List::Util qw(first head max uniq);
use PaxosKV::Cluster;
use PaxosKV::Session;

my %queries = (
	roles => q{SELECT to_jsonb(a) - 'oid', shobj_description(oid, 'pg_authid') FROM pg_authid AS a WHERE rolname !~ '^(pg_|paxos)'},
	memberships => q{SELECT roleid::regrole, member::regrole, admin_option FROM pg_auth_members WHERE member::regrole::text !~ '^paxos'},
	settings => q{SELECT setrole::regrole, setdatabase <> 0, unnest(array_remove(setconfig, 'local_preload_libraries=paxoskv_login_guard')) FROM pg_db_role_setting},
	extensions => q{SELECT extname, extversion, extowner::regrole FROM pg_extension WHERE extname <> 'paxoskv'},
	database => q{
		SELECT datdba::regrole, datconnlimit, item FROM pg_database, unnest(coalesce(datacl, acldefault('d', datdba))) AS item
		WHERE datname = current_database() AND item::text !~ '^paxos'},
	'rows of materialized views' => q{
		SELECT oid::regclass, md5(query_to_xml(format('SELECT (v.*)::text FROM %s AS v ORDER BY 1', oid::regclass), true, true, '')::text)
		FROM pg_class WHERE relkind = 'm' AND relispopulated});

# The object maps the title of each entry to its lines.
sub new
{
	my ($class, $node) = @_;
	my %entries;
	my @command = ($node->installed_command('pg_dump'), qw(--no-unlogged-table-data -N paxoskv -d), $node->connstr('postgres'));
	IPC::Run::run(\@command, '>', \my $dump, '2>', \my $errors);
	die 'pg_dump failed on ' . $node->name . ": $errors" if $?;
	my (undef, @parts) = split /^--\n-- ((?:Data for )?Name: .*|PostgreSQL database dump complete)\n--\n/m, $dump;
	while (my ($title, $text) = splice @parts, 0, 2)
	{
		next if $title =~ /paxos|^Name: (?:SCHEMA )?replicated;|dump complete/;
		# The partitions of a table that is hashed by an enum all have their root's COPY statement, and so share an entry.
		($title, $text) = ($1, $2) if $text =~ /^(COPY [^\n]*) FROM stdin;\n(.*)^\\\.$/ms;
		# pg_dump lists a policy's roles in the order in which it finds them in pg_authid.
		$text =~ s/^CREATE POLICY .*? TO \K(\w+(?:, \w+)+)/join ', ', sort split m{, }, $1/me;
		# Restoring a dump drops leading line breaks of an xml constant.
		$text =~ s/'\K\n+(?=[^']*'::xml)//g;
		push @{ $entries{$title} }, grep { !/^(?:SET default_table.*)?$/ } split /\n/, $text;
	}
	my $session = PaxosKV::Session->new($node, 'postgres');
	for my $title (keys %queries)
	{
		my $result = $session->run(PaxosKV::Cluster->patience, $queries{$title});
		die "could not read the $title of " . $node->name . ": $result->{err}" if !$result->{ok};
		$entries{$title} = [ split /\n/, $result->{out} ];
	}
	@$_ = sort @$_ for @entries{ grep { $queries{$_} || /^COPY |; Type: (?:DEFAULT )?ACL;/ } keys %entries };
	return bless \%entries, $class;
}

# Returns a copy without the values of the columns whose names match.
sub without_columns
{
	my ($self, $pattern) = @_;
	my %entries = %$self;
	for my $title (keys %entries)
	{
		my ($list) = $title =~ /^COPY .* \((.*)\)$/ or next;
		my @columns = split /, /, $list;
		my @kept = grep { $columns[$_] !~ $pattern } 0 .. $#columns;
		$entries{$title} = [ sort map { join "\t", (split /\t/, $_, -1)[@kept] } @{ $entries{$title} } ];
	}
	return bless \%entries, ref $self;
}

# If a child lacks its parent's default, pg_dump writes DEFAULT NULL, which a restore stores with a cast if the type has a modifier or is a
# domain.  Two different casts are a difference.
sub is_same_line
{
	my ($one, $other) = @_;
	my $cast = qr/DEFAULT NULL\K::(?:"bit"|[a-z ]*[a-z])(?:\[\])?/;
	return defined $one && defined $other && ($one eq $other || $one =~ s/$cast//r eq $other || $other =~ s/$cast//r eq $one);
}

# Describes the first few entries that differ, or returns an empty string.
sub differences
{
	my ($self, $expected) = @_;
	my @differences;
	for my $title (uniq sort(keys %$self, keys %$expected))
	{
		my ($own, $other) = ($self->{$title}, $expected->{$title});
		if (!$own || !$other)
		{
			push @differences, ($own ? 'unexpected' : 'missing') . ": $title\n";
			next;
		}
		my $line = first { !is_same_line($own->[$_], $other->[$_]) } 0 .. max($#$own, $#$other);
		next if !defined $line;
		push @differences, sprintf "%s\n       got: %.300s\n  expected: %.300s\n", $title, map { $_->[$line] // 'the end' } $own, $other;
	}
	return join '', head 6, @differences;
}

1;
