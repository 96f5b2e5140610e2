# Finds the mechanical mutants of a C file, for mutate-conditions and for test/sim/physical/run-mutants.
#
# A mutant ignores an operand of && or || ("drop"), forces an if ("true", "false"), or exchanges < with <= or > with >=
# ("bound").  An ignored expression is still evaluated for its side effects.  Assertions, headers and the bounds of
# loops that count up from zero are left alone.  A NAME is FILE:FUNCTION:KIND:CHECKSUM, with the checksum of the
# condition's text, so it survives edits elsewhere.
package Mutants;

use strict;
use warnings;
use Digest::MD5 qw(md5_hex);
use Exporter qw(import);
use File::Basename;
use File::Path qw(make_path);

our @EXPORT_OK = qw(lines_of mutants_of slurp write_file);

sub slurp
{
	my ($path) = @_;
	open(my $file, '<', $path) or die "$path: $!\n";
	local $/;
	return scalar <$file>;
}

sub write_file
{
	my ($mode, $path, $text) = @_;
	make_path(dirname($path));
	open(my $file, $mode, $path) or die "$path: $!\n";
	print $file $text;
	close($file) or die "$path: $!\n";
}

# The lines of a file without comments and blank lines; none if the file does not exist.
sub lines_of
{
	my ($path) = @_;
	return -e $path ? grep { !/^\s*(?:#|$)/ } split /\n/, slurp($path) : ();
}

# The tokens of a C file, without comments and preprocessor lines: {text, start, end}; a bracket also has the index of
# its partner.
sub tokenize
{
	my ($source) = @_;
	my $ignored = qr{/\*.*?\*/|//[^\n]*|^[ \t]*\#(?:\\\n|[^\n])*}ms;
	my $token = qr{"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\w+|<<=?|>>=?|->|&&|\|\||\+\+|--|[-+*/%&|^<>=!]=|\S}s;
	my (@tokens, @open);
	while ($source =~ /$ignored|($token)/g)
	{
		next unless defined $1;
		my $text = $1;
		push @tokens, {text => $text, start => $-[1], end => $+[1]};
		push @open, $#tokens if $text =~ /^[(\[{]$/;
		next unless $text =~ /^[)\]}]$/;
		$tokens[-1]{partner} = pop @open;
		$tokens[$tokens[-1]{partner}]{partner} = $#tokens;
	}
	return \@tokens;
}

# The index of the farthest token of the operand to the left ($step -1) or right (1) of the operator at $at.
sub operand_end
{
	my ($tokens, $at, $step) = @_;
	my $is_or = $tokens->[$at]{text} eq '||';
	my $i = $at + $step;
	for (;; $i += $step)
	{
		my ($text, $partner) = @{$tokens->[$i]}{qw(text partner)};
		last if $text =~ /^(?:[,;?:{}]|return|\|\||(?:[-+*\/%&|^]|<<|>>)?=)$/ || ($text eq '&&' && !$is_or);
		next unless defined $partner;
		last if ($partner - $i) * $step < 0;
		$i = $partner;
	}
	return $i - $step;
}

sub text_of
{
	my ($tokens, $from, $to) = @_;
	return join '',
		map { ($_ > $from && $tokens->[$_]{start} > $tokens->[$_ - 1]{end} ? ' ' : '') . $tokens->[$_]{text} } $from .. $to;
}

# A change that gives the expression of tokens $from to $to a constant truth value.
sub force
{
	my ($tokens, $kind, $from, $to, $value) = @_;
	my $text = text_of($tokens, $from, $to);
	return {
		kind => $kind, from => $from, to => $to, value => $value,
		replacement => $value ? "(($text) || 1)" : "(($text) && 0)",
		change => ($kind eq 'drop' ? 'operand' : 'if') . " ($text) is always " . ($value ? 'true' : 'false')};
}

# The changes that the token at $at gives rise to.
sub changes_at
{
	my ($tokens, $at) = @_;
	my $text = $tokens->[$at]{text};
	if ($text eq 'if')
	{
		my @condition = ($at + 2, $tokens->[$at + 1]{partner} - 1);
		return (force($tokens, 'true', @condition, 1), force($tokens, 'false', @condition, 0));
	}
	return unless $text =~ /^(?:&&|\|\||[<>]=?)$/;
	my ($from, $to) = map { operand_end($tokens, $at, $_) } -1, 1;
	if ($text eq '&&' || $text eq '||')
	{
		# In a chain, the right operand is the next operator's left one.
		my @operands = ([$from, $at - 1], $tokens->[$to + 1]{text} eq $text ? () : [$at + 1, $to]);
		return map { force($tokens, 'drop', @$_, $text eq '&&') } @operands;
	}

	# Running off the end of an array is undefined behavior, which is the sanitizers' business.
	return if $text eq '<' && text_of($tokens, $at - 5, $at - 1) =~ /^(\w+) = 0; \1$/ && $tokens->[$to + 1]{text} eq ';';
	my $flipped = $text =~ /=/ ? substr($text, 0, 1) : "$text=";
	return {
		kind => 'bound', from => $at, to => $at, replacement => $flipped,
		change => join(' ', text_of($tokens, $from, $at - 1), "[$text becomes $flipped]", text_of($tokens, $at + 1, $to))};
}

# All mutants of a file: {name, file, line, start, end, replacement, change}.  Except for a bound, "value" is the forced one.
sub mutants_of
{
	my ($root, $file) = @_;
	my $source = slurp("$root/$file");
	my $tokens = tokenize($source);
	my ($function, $function_end, @mutants, %seen) = ('', -1);
	for (my $at = 1; $at < @$tokens; $at++)
	{
		my ($previous, $token) = @$tokens[$at - 1, $at];
		if ($at > $function_end)
		{
			next unless $token->{text} eq '{' && $previous->{text} eq ')';
			($function, $function_end) = ($tokens->[$previous->{partner} - 1]{text}, $token->{partner});
		}
		elsif ($token->{text} eq '(' && $previous->{text} =~ /assert$/i)
		{
			$at = $token->{partner};
			next;
		}
		for my $mutant (changes_at($tokens, $at))
		{
			my $name = join ':', $file =~ s{^src/}{}r, $function, $mutant->{kind},
				substr(md5_hex($mutant->{change} =~ s/\s//gr), 0, 6);
			$name .= ".$seen{$name}" if $seen{$name}++;
			my ($start, $end) = ($tokens->[$mutant->{from}]{start}, $tokens->[$mutant->{to}]{end});
			my $line = 1 + (substr($source, 0, $start) =~ tr/\n//);
			push @mutants, {%$mutant, name => $name, file => $file, line => $line, start => $start, end => $end};
		}
	}
	return @mutants;
}

1;
