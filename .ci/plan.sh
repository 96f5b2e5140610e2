# shellcheck shell=bash
# Chooses the parts that .ci/run runs.  Source it after tools/parts.sh, in the repository's root.
#
# The choice depends only on the work tree and its history.  It never uses the clock, a commit's hash or the machine's speed.

# A fresh clone does not know which commits have been tested before, so "recent" has to be wide enough for a series of them.
recent_hours=4
recent_commits_min=10

# The hours count back from the last commit.  A merge counts as one commit, however old its branch is.
recent_commits()
{
	local last
	last=$(git log -1 --format=%ct 2>/dev/null) || return 0
	git log --first-parent --format='%H %ct' |
		awk -v since=$((last - recent_hours * 3600)) -v min=$recent_commits_min 'NR <= min || $2 >= since { print $1 }'
}

# age_of_change COMMITS PATH...: prints 0 for an uncommitted change to one of the paths, N if the Nth commit is the first that
# changes one, and otherwise nothing.
age_of_change()
{
	local commits=$1 newest
	shift
	[ -n "$commits" ] || return 0
	[ -z "$(git status --porcelain --untracked-files=all -- "$@")" ] || { echo 0; return; }
	newest=$(git rev-list -1 --first-parent HEAD -- "$@")
	grep -nxF "${newest:-none}" <<<"$commits" | cut -d: -f1
}

# ranked_parts TURN: prints "REASON NAME LANE SECONDS" for all parts, the most urgent first.  Among changed parts of rank "more", the
# latest change comes first, and then the table's order counts.  The rotation starts one part further on with each turn.
ranked_parts()
{
	local turn=$1 commits count position=0 name rank seconds lane list paths age order
	commits=$(recent_commits)
	count=$(part_names | wc -l)
	while read -r name rank seconds lane list; do
		read -ra paths <<<"$list"
		age=$(age_of_change "$commits" "${paths[@]}")
		case $rank/$age in
			first/* | always/*) order="0 $position 0 $rank" ;;
			only/?*) order="1 $position 0 changed" ;;
			more/?*) order="2 $age $position changed" ;;
			*) order="3 $(((position + count - turn % count) % count)) 0 rotating" ;;
		esac
		echo "$order $name $lane $seconds"
		position=$((position + 1))
	done < <(parts_with_paths) | sort -s -k1,1n -k2,2n -k3,3n | cut -d' ' -f4-
}

# plan_parts TURN SECONDS: the same lines for the parts that fit into that time.  Changed parts that do not fit are "deferred".
plan_parts()
{
	ranked_parts "$1" | awk -v left="$2" '
		$1 == "first" || $1 == "always" || $4 <= left { left -= $4; print; next }
		$1 == "changed" { $1 = "deferred"; print }'
}
