# paxosctl at a terminal and as others call it: the prompt, Tab, commands from a file, the shells' completion, its manual page.

use strict;
use warnings;

use IPC::Run;
use PaxosKV::Cluster;
use PaxosKV::Ctl;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = PaxosKV::Cluster->new(nodes => 1);
$cluster->put(1, $_, "value of $_") for 'apple', 'flags/one', 'flags/two words';
my $ctl = PaxosKV::Ctl->new($cluster);
my $home = PostgreSQL::Test::Utils::tempdir();

# ---------------------------------------------------------------- a terminal

my ($typed, $screen) = ('', '');
local $ENV{TERM} = 'dumb';
local $ENV{PSQL_PAGER} = '';    # the terminal has no size
local $ENV{HOME} = $home;
my $terminal = IPC::Run::start([ $ctl->command ], '<pty<', \$typed, '>pty>', \$screen, IPC::Run::timeout(3 * $cluster->patience));

# Types this, and waits until the screen shows that since then.
sub type_until
{
	my ($what, $text, $pattern) = @_;
	$screen = '';
	$typed .= $text;
	my $shown = eval { $terminal->pump until $screen =~ $pattern; 1 };
	return ok(1, $what) if $shown;
	$terminal->kill_kill;
	die "$what: the screen shows only this: $screen\n$@";
}

type_until('a prompt', '', qr/paxosctl> $/);
type_until('get', "get apple\n", qr/value of apple\r?\n.*paxosctl> $/s);
type_until('put, with a quote', "put \"it's\" 'a \"b\"'\n", qr/\n\d+\r?\n.*paxosctl> $/s);
is($cluster->get(1, "it's"), 'a "b"', '... is done');
type_until('a table', "get --prefix flags/\n", qr/flags\/one .*\(2 rows\).*paxosctl> $/s);
type_until('a mistake', "get 'x\n", qr/unterminated quoted string.*paxosctl> $/s);
type_until('no such key', "get nokey\n", qr/key "nokey" does not exist.*paxosctl> $/s);
type_until('Ctrl-C gives up the line', "delete app\cC", qr/\n.*paxosctl> $/s);
type_until('... and nothing else', "get apple\n", qr/value of apple\r?\n.*paxosctl> $/s);
type_until('lock runs a program', "lock x -- sh -c 'echo pro\"\"mpt; read line; echo got \$line; exec sleep 600'\n", qr/prompt\r?\n/);
type_until('... which reads the terminal', "this\n", qr/got this/);
type_until('... and gets Ctrl-C', "\cC", qr/paxosctl> $/);
SKIP:
{
	skip 'neither readline nor libedit', 3 if !-e "$home/.paxosctl_history";
	type_until('Tab completes a command', "transfer-l\t", qr/transfer-leader $/);
	type_until('... a key', "\cUget flags/t\t", qr/flags\/two\\ words $/);
	type_until('... which is one', "\n", qr/value of flags\/two words\r?\n.*paxosctl> $/s);
}
$typed .= "quit\n";
$terminal->finish;
is($terminal->result(0), 0, 'quit');

# ---------------------------------------------------------------- commands from standard input

my ($status, $out, $err) = $ctl->run_with("# a comment\n\nput a 1\r\nget a\nget nokey\ndelete 'flags/two words'\n");
is("$status $out", "0 $1\n1\n1\n", 'commands of a file') if $out =~ /^(\d+)/;
like($out, qr/^\d+\n1\n1\n$/, '... each has its answer');
($status, $out, $err) = $ctl->run_with("put a 2\nput '' 3\nput a 4\n");
is($status, 2, 'one that is not done ends them');
like($err, qr/must not be empty.*line 2; the remaining lines were not run/s, '... and is named');
is($cluster->get(1, 'a'), 2, '... the others were not run');
($status, $out, $err) = $ctl->run_with("lock x -- sh -c 'cat; echo ran'\n" . "# padding\n" x 2000 . "get a\n");
is("$status $out$err", "0 ran\n2\n", 'lock runs a program, which does not consume the remaining commands');
($status, $out, $err) = $ctl->run_with(qq(\xEF\xBB\xBFput json '{"cpu":4}'\r\n\r\nget json));
like("$status $out$err", qr/^0 \d+\n\{"cpu":4\}\n\z/, 'a byte order mark, CRLF, quoted JSON and a last line without an end');

for (
	[ 'CR line ends', "# comment\rput a 5\r# end", qr/carriage return/ ],
	[ 'a zero byte in a value', "put a 5\0 6", qr/zero byte/ ],
	[ 'a zero byte before a command', "\0put a 5", qr/zero byte/ ],
	[ 'an endless line', '#' x (33 << 20), qr/line is too long/ ],
	[ 'an unquoted JSON object', 'put a {"cpu":4}', qr/single quotes/ ],
	[ 'an unquoted JSON array', 'put a 5 --if-value=[1,"x"]', qr/single quotes/ ])
{
	my ($what, $line, $message) = @$_;
	my $script = PostgreSQL::Test::Utils::tempdir() . '/script';
	PostgreSQL::Test::Utils::append_to_file($script, "get a\n$line\nput a 6\n");
	IPC::Run::run([ $ctl->command ], '<', $script, '>', \$out, '2>', \$err);
	is(($? >> 8) . ' ' . $cluster->get(1, 'a'), '2 2', "a script stops at $what");
	like($err, qr/$message.*stopped at line 2/s, '... and says why and where');
}
for my $input ('<.', '<&-')
{
	IPC::Run::run([ 'sh', '-c', qq(exec "\$@" $input), 'sh', $ctl->command ], '2>', \$err);
	like(($? >> 8) . " $err", qr/^2 .*could not read/, "unreadable input ($input) is an error");
}

# ---------------------------------------------------------------- completion in a shell

sub complete
{
	my ($line) = @_;
	my ($candidates) = $ctl->complete($line);
	return join ' ', split /\n/, $candidates;
}
$cluster->put(1, 'flags/two words', 2);
my $where = join ' ', 'paxosctl', @{ $ctl->{where} };
is(complete("$where g"), 'get grant grants', 'a command');
is(complete("$where members re"), 'remove replace', 'its second word');
is(complete("$where get fla"), 'flags/one flags/two\\ words', 'a key');
is(complete("$where get --cons"), '--consistency', 'an option');
is(complete("$where get --consistency l"), 'linearizable leader local', '... its argument');
is(complete("$where transfer-leader "), '1', 'a node');
is(complete('paxosctl -h /nowhere get fla'), '', 'a server that does not answer is no trouble');
my $script = "source <('$ctl->{program}' completion bash); COMP_LINE='$where get fl' COMP_WORDS=('$ctl->{program}') COMP_CWORD=0;"
  . ' COMP_POINT=${#COMP_LINE}; _paxosctl; echo "${COMPREPLY[@]}"';
is((run_command([ 'bash', '-c', $script ]))[0], 'flags/one flags/two\\ words', 'bash has it');
SKIP:
{
	skip 'there is no zsh', 1 if !grep { -x "$_/zsh" } split /:/, $ENV{PATH};
	# A shell in a terminal of its own gets a tab, and shows the line that it has made of that.
	$script = <<~"END";
	  zmodload zsh/zpty; zpty shell zsh -f
	  zpty -w shell "autoload -U compinit; compinit -u -D; path=(\${\${:-$ctl->{program}}:h} \\\$path); source <(paxosctl completion zsh)"
	  zpty -w shell "show() { print -r -- LINE:\\\$BUFFER:END; exit }; zle -N show; bindkey '^G' show; echo READY\\\$?"
	  zpty -r shell seen '*READY0*'; zpty -w -n shell "$where get flags/t"\$'\\t\\a'; zpty -r shell seen '*:END*'; print -r -- \$seen
	  END
	like((run_command([ 'timeout', $cluster->patience, 'zsh', '-c', $script ]))[0], qr/LINE:.* get flags\/two\\ words ?:END/, 'and zsh');
}

# Each key has a prefix of its own.  Whatever is offered after each way of typing that, bash must read as the key.
my @hostile = ('a/$(echo ran)', 'b/`echo ran`', "c/';echo ran;'", 'd/";echo ran;"', 'e/\\;echo ran', 'f/!! *', "g/\e[2J", "h/\nx");
$cluster->node(1)->safe_psql('postgres', "SELECT paxos_put(convert_from('\\x" . unpack('H*', $_) . "', 'UTF8'), 'x')") for @hostile, '--host=x';
my %offered;
for my $quote ('', "'", '"')
{
	for my $key (@hostile)
	{
		my $word = complete("$where get $quote" . substr($key, 0, 2)) or next;
		$offered{$quote} .= substr($key, 0, 1);
		is((run_command([ 'bash', '-c', "printf %s $quote$word$quote" ]))[0], $key, "bash reads $quote$word$quote as text");
	}
}
is_deeply(\%offered, { '' => 'acdef', "'" => 'adef', '"' => 'c' }, 'only keys that are unsafe at that place are left out');
is(complete("$where get $_"), '', "nothing is offered after $_") for "\$'a/", 'e/\\';
unlike(complete("$where get "), qr/--host/, 'a key does not become an option');
is($ctl->complete("$where get --prefix=flags/t", 'flags/t'), "flags/two\\ words\n", 'a shell names the part that it replaces');

# ---------------------------------------------------------------- help and manual

my $help = ($ctl->run('help'))[1];
my $manual = ($ctl->run('manual-page'))[1];
$manual =~ s/\\-/-/g;
my ($commands) = $help =~ /^Commands.*?\n(.*?)\nGeneral options/ms;
my @commands = map { /^  (\S+(?: \S+)?)  / ? $1 : () } split /\n/, $commands;
cmp_ok(scalar @commands, '>', 20, 'help lists the commands');
like($help, qr/^Backups \(not for physical mode\):\n  backup .*\n  restore /m, '... in groups');
my $for_physical_mode = $commands =~ s/^.*\(not for physical mode\):\n(?:.+\n)+//mgr;
like($for_physical_mode, qr/^  transfer-primary /m, '... which offer the switchover for physical mode');
unlike($for_physical_mode, qr/^  (?:transfer-leader|write-quorum|verify|resync|backup|restore|archive|shards|ranges) /m,
	'... and nothing that it refuses');
like(($ctl->run('help', 'verify'))[1], qr/^verify: .*\(not for physical mode\)$/m, "a command's own help says so too");
my %options = map { $_ => 1 } $help =~ /--([a-z-]+)/g;
for my $command (@commands)
{
	my ($code, $text) = $ctl->run('help', split / /, $command);
	ok($code eq '0' && $text =~ /^paxosctl \Q$command\E/, "help $command");
	like($manual, qr/^\.SS "\Q$command\E[ "]/m, '... is in the manual');
	$options{$_} = 1 for $text =~ /^ {6}--([a-z-]+)|^  -., --([a-z-]+)/m ? $text =~ /--([a-z]+(?:-[a-z]+)*)/g : ();
}
delete $options{help};
like($manual, qr/^(?:\\fB-.\\fR, )?\\fB--\Q$_\E\\fR/m, "option --$_ is in the manual") for sort keys %options;
my $page = slurp_file($cluster->node(1)->config_data('--mandir') . '/man1/paxosctl.1');
$page =~ s/\\-/-/g;
is($page, $manual, 'the page that is installed is this program\'s');
my $docs = slurp_file("$ENV{TESTDIR}/docs/reference/paxosctl.md");
for my $line ($docs =~ /^    paxosctl (.*)$/mg)
{
	$line =~ s/^(?:-h \S+ )?//;
	my ($word) = $line =~ /^([a-z-]+)/;
	ok(!defined $word || (grep { (split / /)[0] eq $word } @commands), "docs/reference/paxosctl.md: $line");
	ok(exists $options{$_}, "... its option --$_") for $line =~ /(?<= )--([a-z-]+)/g;
}
like(($ctl->run('--version'))[1], qr/^paxosctl \d+\.\d+\.\d+$/, '--version');
done_testing();
