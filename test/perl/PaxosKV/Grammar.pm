package PaxosKV::Grammar;

# Generates SQL from a grammar; test/t/frozen/primary/random_schemas.grammar explains the notation.
#
#   my $generator = PaxosKV::Grammar->new(file => $path, seed => 1, query => sub { ... }, run => sub { ... });
#   $generator->step;
#
# "run" executes a statement and returns whether it has succeeded.  "query" returns the output of a query in the same session of
# the reference server.  The generator reads the catalogs that way instead of keeping a model, so any statement may fail.
# "without" is an optional pattern for templates to leave out.  "attempts" is the number of templates that a rule tries before
# it gives up, "separator" replaces ";;" in a nested rule, and "builtins" adds placeholders.

use strict;
use warnings;

use PaxosKV::Random;
use PaxosKV::RandomTypes qw(%TYPES);
use PostgreSQL::Test::Utils qw(slurp_file);

use constant { MAX_ID => 60, NOT_APPLICABLE => "the template does not apply\n" };

my @type_names = sort keys %TYPES;

# The placeholders that are neither rules nor kinds of objects.  Each takes the generator, the bound objects and its flags.
my %builtins = (
	n => sub { $_[0]{random}->between(1, MAX_ID) },
	builtin_type => sub { $_[0]{random}->pick(@type_names) },
	type => sub { $_[0]->bound_type($_[1]) },
	type_value => sub { $_[0]->value($_[0]->bound_type($_[1])) },
	value => sub { $_[0]->value($_[0]->object($_[1], 'column')->{type}) },
	label => sub { $_[0]->value($_[0]->object($_[1], 'enum')->{name}) },
	cast_type => sub { $_[0]->pick(@{ $_[0]->type_property($_[1], 'casts') }) },
	derived => sub { $_[0]->type_property($_[1], 'derived')->[0] =~ s/\{c\}/$_[1]{column}{name}/r },
	derived_type => sub { $_[0]->type_property($_[1], 'derived')->[1] },
	index_method => \&index_method,
	rows => \&rows);

sub weighted { return map { /^(?:(\d+)x )?(.*)/s; ("$2") x ($1 // 1) } @_; }

sub new
{
	my ($class, %options) = @_;
	my $self = bless { attempts => 4, separator => ';', %options, random => PaxosKV::Random->new($options{seed}), names => 0 }, $class;
	for my $section (split /^(?=\S)/m, slurp_file($self->{file}) =~ s/^\s*(?:#.*)?\n//mgr =~ s/\n\t\t/ /gr)
	{
		my ($head, @lines) = split /\n\t?/, $section;
		if ($head =~ /^rule (\w+)$/)
		{
			my $rule = $1;
			@lines = grep { !/$self->{without}/ } @lines if $self->{without};
			$self->{rules}{$rule} = [ weighted(@lines) ];
			next;
		}
		my ($kind, $fields, $parent, $prefix, $limit) = $head =~ /^kind (\w+)\((.*)\)(?: of (\w+))?(?:, named (\w+), at most (\d+))?$/
		  or die "syntax error in $self->{file}: $head";
		$self->{kinds}{$kind} = { fields => [ split /, /, $fields ], parent => $parent, prefix => $prefix, limit => $limit, sql => "@lines" };
	}
	return $self;
}

# ---------------------------------------------------------------- objects

sub pick { my ($self, @items) = @_; return $self->{random}->pick(@items) // die NOT_APPLICABLE; }

# The existing objects of a kind.  They are sorted by name, so that a seed does not depend on OIDs or query plans.
sub objects
{
	my ($self, $bound, $name) = @_;
	my $kind = $self->{kinds}{$name} // die "the grammar does not define \"$name\"";
	my $call = "list_$name" . ($kind->{parent} ? '(' . $self->object($bound, $kind->{parent})->{oid} . ')' : '');
	$self->{query}->("PREPARE list_$name AS $kind->{sql}") if !$kind->{is_prepared}++;
	$self->{cache}{$call} //= [
		map { my %object; @object{ @{ $kind->{fields} } } = split /\|/, $_, -1; \%object }
		  sort split /\n/, $self->{query}->("EXECUTE $call") ];
	return @{ $self->{cache}{$call} };
}

# The object that a variable such as "table2" stands for.  Its first use chooses one that has all the flags.
sub object
{
	my ($self, $bound, $variable, @flags) = @_;
	my $kind = $variable =~ s/\d$//r;
	my @objects = $bound->{$variable} // grep { !$bound->{$kind} || $_->{name} ne $bound->{$kind}{name} } $self->objects($bound, $kind);
	for my $flag (@flags)
	{
		my ($negated, $field) = $flag =~ /^(!?)(.*)/;
		@objects = grep { ($_->{$field} =~ /^[f0]?$/) == !!$negated } @objects;
	}
	return $bound->{$variable} = $self->pick(@objects);
}

sub new_name
{
	my ($self, $bound, $name, $is_limited) = @_;
	my $kind = $self->{kinds}{$name};
	die NOT_APPLICABLE if $is_limited && $self->objects($bound, $name) >= $kind->{limit};
	return ($kind ? $kind->{prefix} : $name) . '_' . ++$self->{names};
}

# ---------------------------------------------------------------- values

sub bound_type { my ($self, $bound) = @_; return $bound->{type} //= $self->expand({}, '@any_type'); }

sub type_property
{
	my ($self, $bound, $property) = @_;
	return ($TYPES{ $self->object($bound, 'column')->{type} } // {})->{$property} // die NOT_APPLICABLE;
}

sub index_method
{
	my ($self, $bound) = @_;
	my ($method, @class) = split /:/, $self->pick(@{ $self->type_property($bound, 'methods') });
	return "USING $method ($bound->{column}{name} @class)";
}

# Statements have no line breaks, so that a transcript has one on each line.
sub literal
{
	my ($text) = @_;
	$text =~ s/(['\\])/$1$1/g;
	$text =~ s/([\n\r])/sprintf '\\%03o', ord $1/ge;
	return $text =~ /\\/ ? "E'$text'" : "'$text'";
}

sub value
{
	my ($self, $type) = @_;
	my $random = $self->{random};
	my $n = $random->between(1, 9999);
	if (my $known = $TYPES{$type})
	{
		return $random->pick(@{ $known->{large} }) if $known->{large} && $n % 50 == 0;
		return literal($known->{numbered} && $n % 4 ? $known->{numbered} =~ s/\{n\}/$n/gr : $random->pick(@{ $known->{values} }));
	}
	return 'ARRAY[' . $self->value($type =~ s/\[\]$//r) . "]::$type" if $type =~ /\[\]$/;
	return literal($self->pick(map { split ' ', $_->{labels} } grep { $_->{name} eq $type } $self->objects({}, 'enum'))) if $type =~ /\benum_/;
	return qq{jsonb_populate_record(NULL::$type, '{"a": $n, "b": $n, "c": 3}')} if $type =~ /\bcomp_/;
	return $type =~ /\bspan_/ ? "'[0,$n)'" : $type =~ /\bhstore$/ ? "'k=>$n'" : "'$n'";
}

# The column list and the VALUES clause of an INSERT.
sub rows
{
	my ($self, $bound) = @_;
	my $random = $self->{random};
	my @columns = grep { $_->{generated} eq 'f' && ($_->{required} eq 't' || $random->chance(75)) } $self->objects($bound, 'column');
	my $reference = $bound->{table}{target} ? $self->expand($bound, '@reference') : 'NULL';
	my $first = $random->between(1, MAX_ID);
	my @rows = map { join ', ', $first + $_, $reference, map { $self->value($_->{type}) } @columns }
	  0 .. $random->between(0, 2);
	return '(' . join(', ', 'id', 'ref', map { $_->{name} } @columns) . ') VALUES ' . join ', ', map { "($_)" } @rows;
}

# ---------------------------------------------------------------- templates

sub placeholder
{
	my ($self, $bound, $name, $flags, $field) = @_;
	my @flags = $flags =~ /[!\w]+/g;
	my $builtin = $self->{builtins}{$name} // $builtins{$name};
	return $builtin->($self, $bound, @flags) if $builtin;
	return $self->with_template($name, sub { $self->expand({%$bound}, $_[0] =~ s/;;/$self->{separator}/gr) }) if $self->{rules}{$name};
	if (my ($how, $kind) = $name =~ /^(new|fresh)_(\D+)/)
	{
		return $bound->{$name} //= $self->new_name($bound, $kind, $how eq 'new');
	}
	return $self->object($bound, $name, @flags)->{ $field // 'name' } // die "\"$name\" has no field \"$field\"";
}

sub expand
{
	my ($self, $bound, $text) = @_;
	return $text =~ s{(\??)\@(\w+)((?::!?\w+)*)(?:\.([a-z_]+))?~?}{
		my ($is_silent, @parts) = ($1, $2, $3, $4);
		my $expansion = $self->placeholder($bound, @parts);
		$is_silent ? '' : $expansion;
	}ger;
}

# Returns what the function returns, or undef if it needs an object that does not exist.
sub if_applicable
{
	my ($function) = @_;
	local $SIG{__DIE__};
	return eval { $function->() } // ($@ eq NOT_APPLICABLE ? undef : die $@);
}

# Calls the function with random templates of a rule until one applies.
sub with_template
{
	my ($self, $rule, $function) = @_;
	my $templates = $self->{rules}{$rule};
	for (1 .. (@$templates ? $self->{attempts} : 0))
	{
		my $template = $templates->[ $self->{random}->between(0, $#$templates) ];
		1 while $template =~ s/\{([^{}]*)\}/$self->pick(weighted(split m{\|}, "$1", -1))/e;
		return if_applicable(sub { $function->($template) }) // next;
	}
	die NOT_APPLICABLE;
}

# ---------------------------------------------------------------- steps

sub run
{
	my ($self, $sql) = @_;
	my $ok = $self->{run}->($sql);
	delete $self->{cache} if $ok ? $sql !~ /^(?:INSERT|UPDATE|DELETE|MERGE|WITH|BEGIN|SAVEPOINT|RELEASE|COMMIT|COMMENT|GRANT|REVOKE)\b[^;]*$/
	  : $sql =~ /COMMIT|CONCURRENTLY/;
	return $ok;
}

# Runs the statements of one of the rule's templates.  Returns false if that has aborted the transaction block.
sub run_rule
{
	my ($self, $rule, $in_block) = @_;
	my $run_template = sub {
		return $self->run_rule("$1", $in_block) if $_[0] =~ /^\@(\w+)$/;
		my ($first, @others) = split /\s*;;\s*/, $_[0];
		my $bound = {};
		return 0 if !$self->run($self->expand($bound, $first)) && $in_block;
		for my $template (@others)
		{
			my $sql = if_applicable(sub { $self->expand($bound, $template) }) // next;
			return 0 if !$self->run($sql) && $in_block;
		}
		return 1;
	};
	return if_applicable(sub { $self->with_template($rule, $run_template) }) // 1;
}

sub run_block
{
	my ($self) = @_;
	my $random = $self->{random};
	my $savepoints = 0;
	$self->run($self->expand({}, '@begin'));
	for (1 .. $random->between(2, 9))
	{
		$savepoints += $self->run('SAVEPOINT s') if $random->chance(20);
		my $ok = $self->run_rule($self->expand({}, '@inside_block'), 1);
		return $self->run('ROLLBACK') if !$ok && !$savepoints;
		$self->run('ROLLBACK TO s') if $savepoints && (!$ok || $random->chance(15));
		$savepoints -= $self->run('RELEASE s') if $savepoints && $random->chance(15);
	}
	return $self->run($random->chance(92) ? 'COMMIT' : 'ROLLBACK');
}

# Runs a template or a transaction block.  No transaction, setting or temporary table outlasts it.
sub step
{
	my ($self) = @_;
	return $self->run_rule($self->expand({}, '@outside_block')) if $self->{random}->chance(75);
	$self->run_block;
	delete $self->{cache};    # Names may have been read with another search_path.
	return;
}

1;
