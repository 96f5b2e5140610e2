# shellcheck shell=bash disable=SC2034,SC2154
# Reads the table in test/parts, runs its parts and sums up their results, for .ci/run and tools/check-large.
# Source it after common.sh.  PAXOSKV_PARTS_FILE names another table.

parts_file=${PAXOSKV_PARTS_FILE:-$top/test/parts}

part_rows() { grep '^[a-z0-9]' "$parts_file"; }

part_names() { part_rows | awk '{ print $1 }'; }

# part_command NAME: prints nothing if there is no such part
part_command() { part_rows | awk -v name="$1" '$1 == name' | sed -E 's/^(\S+\s+){4}//'; }

# Prints a line "NAME RANK SECONDS LANE PATH..." for each part, with the groups of paths expanded.
parts_with_paths()
{
	awk '/^@/ { name = $1; $1 = ""; group[name] = $0; next }
		/^[a-z0-9]/ { row[++n] = $1 " " $2 " " $3 " " $4 }
		/^[ \t]/ { for (i = 1; i <= NF; i++) row[n] = row[n] " " ($i in group ? group[$i] : $i) }
		END { for (i = 1; i <= n; i++) print row[i] }' "$parts_file"
}

# Creates the directory in which steps leave their results.  It is on disk because steps also run in background shells.
begin_steps()
{
	# Each part selects its own tests.
	unset PROVE_TESTS TAP_SET LAYERS
	steps_begun=$(now_us)
	results=$(mktemp -d) && touch "$results/steps" "$results/failures" || exit 1
	trap 'trap "" INT TERM; [ -z "$attended_pid" ] || kill_tree "$attended_pid"; rm -rf "$results"' EXIT
	trap 'exit 130' INT TERM
}

# step NAME COMMAND: runs the shell command and records its result.  A command that prints "N passed, N failed" counts as that
# many tests, any other as one.  A nonzero exit status is at least one failure, whatever the command printed.
step()
{
	local name=$1 command=$2 begun output status passed failed seconds state=ok
	begun=$(now_us)
	output=$(mktemp "$results/output.XXXXXX")
	say "== $name: $command"
	bash -c "$command" </dev/null 2>&1 | tee "$output"
	status=${PIPESTATUS[0]}
	read -r passed _ failed _ < <(grep -aE '^[0-9]+ passed, [0-9]+ failed$' "$output" | tail -n 1) ||
		passed=$((status == 0)) failed=0
	[ "$status" -eq 0 ] || [ "$failed" -gt 0 ] || failed=1
	[ "$passed" -gt 0 ] || state=skipped
	if [ "$failed" -gt 0 ]; then
		state=FAILED
		{
			say "== FAILED: $name: $command"
			grep -a -A 40 -m 3 'FAILED\|^not ok' "$output" || tail -n 20 "$output"
		} >>"$results/failures"
	fi
	seconds=$(seconds_since "$begun")
	say "   $name $state, $seconds s"
	say "$name $state $seconds $passed $failed" >>"$results/steps"
}

run_parts()
{
	local name
	for name; do step "$name" "$(part_command "$name")"; done
}

print_failures() { cat "$results/failures"; }

# Repeats the failures, and prints a line for each step.
print_steps()
{
	print_failures
	say '== summary'
	awk '{ printf "  %-18s %-7s %7s s\n", $1, $2, $3 }' "$results/steps"
}

# warn_over_budget WHAT SECONDS MINUTES: only a warning, because a busy machine must not fail the tests
warn_over_budget()
{
	[ "${2%.*}" -lt $(($3 * 60)) ] ||
		say "WARNING: $1 took $2 s, over its budget of $3 minutes; make its tests cheaper, or correct test/parts"
}

# Prints the closing line, and fails if a test has failed.
print_counts()
{
	awk '{ passed += $4; failed += $5 } END { printf "%d passed, %d failed\n", passed, failed; exit failed > 0 }' "$results/steps"
}
