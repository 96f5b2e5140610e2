package PaxosKV::RandomSQL;

# The objects and values for test/t/frozen/replicated/random_ddl_dml.grammar, whose statements have the same outcome on every correct server.
#
#   my $generator = PaxosKV::RandomSQL->new(file => $path, seed => 1, query => sub { ... });    # returns lines of tab-separated fields
#   my $step = $generator->next_step;    # { action, is_ddl, statements => [ { sql, copy_data }, ... ] }
#   $generator->read_schema if $step->{is_ddl};                                                 # after the step has run
#
# The generator keeps no model of the database.  It reads the schema and the keys from a reference server, so a step may fail
# or be skipped without confusing it.

use strict;
use warnings;

use parent 'PaxosKV::Grammar';

use List::Util qw(any);
use PaxosKV::RandomTypes qw(%TYPES @TYPE_SETUP);

use constant { MIN_TABLES => 3, MAX_COLUMNS => 9, MAX_ID => PaxosKV::Grammar::MAX_ID };

my $COLUMNS_QUERY = <<'SQL';
SELECT c.relname, a.attname, format_type(a.atttypid, a.atttypmod), a.attnotnull::int, (a.attgenerated <> '')::int,
	EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND (indisunique OR indisexclusion) AND a.attnum = ANY (indkey))::int,
	EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisunique AND indnkeyatts = 1 AND indkey[0] = a.attnum AND indpred IS NULL)::int,
	(SELECT k.confrelid::regclass::text || ' ' || p.attname::text
		FROM pg_constraint AS k JOIN pg_attribute AS p ON p.attrelid = k.confrelid AND p.attnum = k.confkey[1]
		WHERE k.contype = 'f' AND k.conrelid = c.oid AND k.conkey[1] = a.attnum)
FROM pg_class AS c JOIN pg_attribute AS a ON a.attrelid = c.oid
WHERE c.relnamespace = 'replicated'::regnamespace AND c.relkind = 'r' AND a.attnum > 0 AND NOT a.attisdropped
ORDER BY c.relname, a.attnum
SQL

my $OBJECTS_QUERY = <<'SQL';
SELECT kind, owner, name, to_json(definition) FROM (
	SELECT 'constraint', CASE WHEN conrelid = 0 THEN contypid::regtype::text ELSE conrelid::regclass::text END, conname::text,
		pg_get_constraintdef(oid) FROM pg_constraint WHERE conname ~ '^k_[0-9]+$'
	UNION ALL SELECT 'index', indrelid::regclass::text, relname::text, pg_get_indexdef(indexrelid)
		FROM pg_index JOIN pg_class ON pg_class.oid = indexrelid WHERE relname ~ '^i_[0-9]+$'
	UNION ALL SELECT 'trigger', tgrelid::regclass::text, tgname::text, tgenabled::text FROM pg_trigger WHERE tgname ~ '^g_[0-9]+$'
	UNION ALL SELECT 'label', enumtypid::regtype::text, enumlabel::text, enumsortorder::text FROM pg_enum WHERE enumlabel ~ '^l_[0-9]+$'
) AS objects (kind, owner, name, definition)
ORDER BY kind, owner, name
SQL

# The objects of each kind, given the generator and the bound table.  An attribute is a column that may also be volatile.
my %kinds = (
	table => sub { $_[0]->tables },
	column => sub { columns($_[1]) },
	attribute => sub { grep { $_->{name} =~ /^[cv]/ } @{ $_[1]{columns} } },
	key => sub { map { index_keys($_) } columns($_[1]) },
	object => sub { $_[0]->objects_of($_[1]{name}) },
	domain_check => sub { $_[0]->objects_of('positive') },
	row => sub { map { +{ name => $_ } } $_[0]->ids_of($_[1]) },
	target => \&targets,
	referrer => sub { my $target = $_[2]{target}; grep { $_->{type} eq $target->{type} && $_ != $target } writable_columns($_[1]) });

# A flag of the placeholders that choose ids is the largest number of them.  @ids, @rows and @copy_rows use the latest choice.
my %builtins = (
	added_column => \&added_column,
	any_table => sub { $_[1]{table} = $_[0]->pick($_[0]->tables) },
	array => sub { "'{$_[2]}'" },
	assignments => \&assignments,
	cast_type => sub { $_[0]->pick('text', (@{ type_of($_[1]{column})->{casts} // [] }) x 2) },
	constant => sub { to_sql($_[0]->constant_for($_[1]{column})) },
	copies => \&copies,
	copy_rows => \&copy_rows,
	ids => sub { join ', ', @{ $_[1]{ids} } },
	key_type => sub { $_[0]->pick(grep { supports({ type => $_ }, 'btree') } @{ $_[0]{types} }) },
	likely_ids => sub { join ', ', @{ $_[1]{ids} = [ $_[0]->likely_ids($_[1]{table}, $_[2]) ] } },
	merge_row => sub { $_[0]->values_clause($_[1]{table}, 's.id') },
	merge_source => sub { join ', ', map { "($_)" } $_[0]->likely_ids($_[1]{table}, $_[1]{table}{relates_rows} ? 1 : 6) },
	rows => sub { $_[0]->values_clause($_[1]{table}, $_[0]->id_texts($_[1])) },
	some => sub { $_[0]->row_condition($_[1]{table}, $_[2]) },
	spare_id => sub { MAX_ID + 1 },
	stored => sub { to_sql($_[0]->pick($_[0]->stored_values($_[1]{table}{name}, $_[1]{column}{name}, "id = $_[1]{ $_[2] }{name}"))) },
	unused_ids => sub { join ', ', @{ $_[1]{ids} = [ $_[0]->unused_ids($_[1]{table}, $_[2]) ] } },
	virtual => sub { $_[0]{major} >= 18 ? 'VIRTUAL' : 'STORED' });

# Further options: major => PostgreSQL's major version, without => [ names of types and actions to leave out ]
sub new
{
	my ($class, %options) = @_;
	my $without = join '|', map { quotemeta } @{ $options{without} // [] };
	return $class->SUPER::new(%options, builtins => \%builtins, attempts => 30, separator => "\0", without => qr/^(?:\d+x )?(?:$without): /,
		types => [ grep { !/^(?:$without)$/ } sort keys %TYPES ], tables => [], objects => [], type_deck => []);
}

sub make_step
{
	my ($text) = @_;
	my @statements = map { /^(COPY .*? FROM STDIN)\n(.*)/s ? { sql => $1, copy_data => $2 } : { sql => $_ } } map { s/^\w+: //r } split /\0 */, $text;
	return { action => $text =~ s/:.*//sr, is_ddl => scalar $statements[0]{sql} =~ /^(?:CREATE|ALTER|DROP) /, statements => \@statements };
}

# The steps that must succeed before the first random one.
sub setup_steps { return map { make_step("setup: $_") } @TYPE_SETUP, @{ $_[0]{rules}{setup} }; }

sub next_step
{
	my ($self) = @_;
	my $template = $self->tables < MIN_TABLES ? 'create_table: @create_table' : '?@table@action';
	my $text;
	$text = PaxosKV::Grammar::if_applicable(sub { $self->expand({}, $template) }) until $text;
	return make_step($text);
}

# ---------------------------------------------------------------- the schema and the rows

# Queries that describe the schema without OIDs, so that their results can be compared between servers.
sub schema_queries { return ($COLUMNS_QUERY, $OBJECTS_QUERY); }

sub records
{
	my ($self, $sql, @fields) = @_;
	my @records;
	for my $line ($self->{query}->($sql))
	{
		my %record;
		@record{@fields} = split /\t/, $line, -1;
		push @records, \%record;
	}
	return @records;
}

# Also computes the fields and flags that the grammar uses.
sub read_schema
{
	my ($self) = @_;
	$self->{objects} = [ $self->records($OBJECTS_QUERY, qw(kind owner name definition)) ];
	for my $object (@{ $self->{objects} })
	{
		$object->{$_} = $object->{kind} eq $_ for qw(constraint index trigger);
		$object->{not_valid} = $object->{definition} =~ /NOT VALID/;
	}
	my %tables;
	for my $column ($self->records($COLUMNS_QUERY, qw(table name type not_null generated unique referenceable parent)))
	{
		push @{ $tables{ $column->{table} }{columns} }, $column;
		next if $column->{name} !~ /^c/;
		my ($template, $type) = @{ type_of($column)->{derived} // [ '{c} IS NULL', 'boolean' ] };
		@$column{qw(derived derived_type)} = ($template =~ s/\{c\}/$column->{name}/gr, $type);
		$column->{$_} = supports($column, $_) for qw(btree hash);
		$column->{$_} = !!type_of($column)->{$_} for qw(large overlaps);
	}
	while (my ($name, $table) = each %tables)
	{
		@$table{qw(name full writable)} = ($name, @{ $table->{columns} } >= MAX_COLUMNS + 2, names_of(id_column($table), writable_columns($table)));
		$table->{referencing} = any { $_->{parent} } @{ $table->{columns} };
		$table->{relates_rows} = any { $_->{definition} =~ /UNIQUE|EXCLUDE|FOREIGN KEY/ } $self->objects_of($name);
	}
	$self->{tables} = [ @tables{ sort keys %tables } ];
	return;
}

# A value as text.  The output functions of xml and tsquery hide differences between values.
sub exact_text
{
	my ($name, $type) = @{ $_[0] }{qw(name type)};
	return "${name}::text" if $type eq 'xml';
	return "encode(tsquerysend($name), 'hex')" if $type eq 'tsquery';
	return "CASE WHEN $name IS NOT NULL THEN concat($name) END";
}

# A query that returns a line for each row of each table, with the beginning and a checksum of each value.
sub rows_query
{
	my ($self, %options) = @_;
	my @queries;
	for my $table (@{ $self->{tables} })
	{
		my @fields = map { sprintf(q{'%1$s=' || coalesce(left(to_json(%2$s)::text, 24) || '#' || left(md5(%2$s), 8), 'NULL')}, $_->{name}, exact_text($_)) }
		  grep { $options{with_volatile} || $_->{name} !~ /^v/ } @{ $table->{columns} };
		push @queries, "SELECT concat_ws(' ', '$table->{name}', " . join(', ', @fields) . ") FROM $table->{name}";
	}
	return join ' UNION ALL ', @queries;
}

sub objects { my ($self, $bound, $kind) = @_; my @objects = $kinds{$kind}->($self, $bound->{table}, $bound); return @objects; }
sub objects_of { my ($self, $owner) = @_; return grep { $_->{owner} eq $owner } @{ $self->{objects} }; }
sub ids_of { my ($self, $table) = @_; return $self->{query}->("SELECT id::bigint FROM $table->{name} ORDER BY 1"); }
sub tables { return grep { $_->{name} =~ /^t_/ } @{ $_[0]{tables} }; }
sub columns { return grep { $_->{name} =~ /^c/ } @{ $_[0]{columns} }; }
sub writable_columns { return grep { !$_->{generated} } columns($_[0]); }
sub id_column { return $_[0]{columns}[0]; }
sub names_of { return join ', ', map { $_->{name} } @_; }
sub type_of { return $TYPES{ $_[0]{type} } // die "unexpected type $_[0]{type}"; }
sub methods_of { return @{ type_of($_[0])->{methods} // [] }; }
sub supports { my ($column, $method) = @_; return any { $_ eq $method } methods_of($column); }

# The columns that a foreign key of the table can reference.  A cascade that changes the key it came from could end differently
# depending on the order of rows.
sub targets
{
	my ($self, $table) = @_;
	return grep { $_->{referenceable} && !($_->{generated} && $_->{table} eq $table->{name}) } map { @{ $_->{columns} } } $self->tables;
}

# The ways to index a column, each with a flag for its access method.
sub index_keys
{
	my ($column) = @_;
	my @keys;
	for my $way (methods_of($column))
	{
		my ($method, @operator_class) = split /:/, $way;
		my $name = join ' ', $column->{name}, @operator_class;
		push @keys, { name => $name, column => $column->{name}, method => $method, (map { $_ => $_ eq $method } qw(btree hash gin gist spgist brin)),
			expression => supports({ type => $column->{derived_type} }, $method) ? "($column->{derived})" : $name };
	}
	return @keys;
}

# The short, non-null values of a column in the rows that meet a condition, in input syntax and in the order of their ids.
sub stored_values
{
	my ($self, $table, $column, $condition) = @_;
	return map { pack 'H*', substr($_, 1) } $self->{query}->("SELECT 'x' || encode(convert_to(${column}::text, 'UTF8'), 'hex') "
		  . "FROM $table WHERE length(${column}::text) < 200 AND $condition ORDER BY $table.id");
}

# ---------------------------------------------------------------- columns and values

sub chance { my ($self, $percent) = @_; return $self->{random}->chance($percent); }

# Between one and $most of the items.
sub some
{
	my ($self, $most, @items) = @_;
	return $self->{random}->sample($self->{random}->between(1, $most), @items);
}

# Binds @column to a new column, which has the type of @target if that is bound.  Other types are dealt like cards, so that even a
# short run uses all of them.
sub added_column
{
	my ($self, $bound) = @_;
	$self->{type_deck} = [ $self->{random}->shuffle(@{ $self->{types} }) ] unless @{ $self->{type_deck} };
	$bound->{column} = { name => $self->new_name($bound, 'c'), type => $bound->{target} ? $bound->{target}{type} : shift @{ $self->{type_deck} } };
	return "@{ $bound->{column} }{qw(name type)}";
}

# A value is undef for NULL, a string in input syntax, or a reference to an SQL expression.
sub to_sql
{
	my ($value) = @_;
	return !defined $value ? 'NULL' : ref $value ? $$value : q{'} . ($value =~ s/'/''/gr) . q{'};
}

sub to_copy_field
{
	my ($value) = @_;
	my %escapes = ("\\" => '\\\\', "\n" => '\n', "\r" => '\r', "\t" => '\t');
	return defined $value ? $value =~ s/([\\\n\r\t])/$escapes{$1}/gr : '\N';
}

# A non-null value in input syntax.
sub constant_for
{
	my ($self, $column) = @_;
	my $type = type_of($column);
	my $number = $self->{random}->between(1, 9999);
	return $type->{numbered} =~ s/\{n\}/$number/gr if $type->{numbered} && $self->chance($column->{unique} ? 85 : 35);
	return $self->pick(@{ $type->{values} }, map { $_->{name} } grep { $_->{kind} eq 'label' } $self->objects_of($column->{type}));
}

# A value that the column will probably accept; the few others exercise the constraints.
sub value_for
{
	my ($self, $column, %options) = @_;
	my $type = type_of($column);
	my $is_scarce = $column->{unique} && !$type->{numbered};
	my $is_null = $self->chance($column->{not_null} ? 1 : $is_scarce ? 70 : 12);
	my $is_large = $type->{large} && !$options{no_expressions} && $self->chance(10);
	return $self->{random}->pick($self->stored_values(split(' ', $column->{parent}), 'true')) if !$is_null && $column->{parent} && $self->chance(95);
	return $is_null ? undef : $is_large ? \$self->pick(@{ $type->{large} }) : $self->constant_for($column);
}

# ---------------------------------------------------------------- rows

# Between one and $most ids that no row has.
sub unused_ids
{
	my ($self, $table, $most) = @_;
	my %used = map { ($_ => 1) } $self->ids_of($table);
	my @unused = grep { !$used{$_} } 1 .. MAX_ID;
	return $self->some($most, @unused ? @unused : 1);
}

# Between one and $most ids, most of which belong to rows.
sub likely_ids
{
	my ($self, $table, $most) = @_;
	return $self->some($most, $self->ids_of($table), $self->unused_ids($table, 2));
}

sub row_condition
{
	my ($self, $table, $most) = @_;
	return 'id % 5 = ' . $self->pick(-1 .. 4) if $self->chance(12);
	return 'id IN (' . join(', ', $self->likely_ids($table, $most)) . ')';
}

# The columns to insert into, without id; some that may be null are left to their defaults.
sub insert_columns
{
	my ($self, $table) = @_;
	return grep { $_->{not_null} || $self->chance(85) } writable_columns($table);
}

# The chosen ids.  In a numeric key, 3 and 3.0 are equal, but their text is not.
sub id_texts
{
	my ($self, $bound) = @_;
	return map { $_ . (id_column($bound->{table})->{type} eq 'numeric' ? $self->pick('', '.0', '.00') : '') } @{ $bound->{ids} };
}

# The column list and the VALUES clause of an INSERT.
sub values_clause
{
	my ($self, $table, @ids) = @_;
	my @columns = $self->insert_columns($table);
	my @rows = map { '(' . join(', ', $_, map { to_sql($self->value_for($_)) } @columns) . ')' } @ids;
	return '(' . names_of(id_column($table), @columns) . ') VALUES ' . join ', ', @rows;
}

sub copy_rows
{
	my ($self, $bound) = @_;
	my @columns = $self->insert_columns($bound->{table});
	my @lines = map { join("\t", $_, map { to_copy_field($self->value_for($_, no_expressions => 1)) } @columns) . "\n" } $self->id_texts($bound);
	return join '', '(', names_of(id_column($bound->{table}), @columns), ") FROM STDIN\n", @lines;
}

sub assignments
{
	my ($self, $bound) = @_;
	my @assignments = map { "$_->{name} = " . ($self->chance(8) ? 'DEFAULT' : to_sql($self->value_for($_))) } $self->some(3, writable_columns($bound->{table}));
	push @assignments, 'revision = t.revision + 1' if !@assignments || $self->chance(30);
	return join ', ', @assignments;
}

# Assigns some columns their own values, or those of the relation with this alias.
sub copies
{
	my ($self, $bound, @alias) = @_;
	my @columns = $self->some(3, id_column($bound->{table}), writable_columns($bound->{table}));
	return join ', ', map { "$_->{name} = " . join '.', @alias, $_->{name} } @columns;
}

1;
