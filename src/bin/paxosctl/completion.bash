# bash completion for paxosctl: the program itself knows commands, options and keys.

_paxosctl()
{
	# $2 is the end of the line that readline will replace.  The program returns it with a safely quoted continuation.
	mapfile -t COMPREPLY < <("${COMP_WORDS[0]}" complete -- "${COMP_LINE:0:COMP_POINT}" ${2+"$2"} 2>/dev/null)
}
complete -o default -F _paxosctl paxosctl
