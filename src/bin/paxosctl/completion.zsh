#compdef paxosctl
# zsh completion for paxosctl: the program itself knows commands, options and keys.

_paxosctl()
{
	local -a candidates
	local word=$PREFIX
	# The program gets the word without an open quote, and zsh quotes the candidates for the place where they go.
	[[ ${compstate[quote]} = \' ]] || word=${(Q)word}
	candidates=("${(@f)$("${words[1]}" complete -- "${(j: :)words[1,CURRENT-1]} ${(q)word}" 2>/dev/null)}")
	candidates=("${(@Q)candidates}")
	# Within backticks, zsh does not add the second level of quoting that these two characters need.
	[[ $PREBUFFER$BUFFER != *\`* ]] || candidates=("${(@)candidates:#*[\\\$]*}")
	if [[ -n ${candidates[1]} ]]; then
		compadd -- "${candidates[@]}"
	else
		_files
	fi
}
if [[ ${funcstack[1]} = _paxosctl ]]; then
	_paxosctl "$@"
else
	compdef _paxosctl paxosctl
fi
