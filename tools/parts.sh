# shellcheck shell=bash disable=SC2034,SC2154
# Reads the table in test/parts, runs its parts, and records and sums up their results, for .ci/run and tools/check-large.
# Source it after common.sh.  PAXOSKV_PARTS_FILE names another table.

parts_file=${PAXOSKV_PARTS_FILE:-$top/test/parts}
# A line "KEY NAME STATE SECONDS PASSED FAILED COMMIT" for each finished part.
record=$build/parts.results
gate_seed=1
mutant_shares=8
# The variables that change what a test does.
test_variables='^(PAXOSKV_TEST_|APPS_|MUTANT_|SANITIZE|SOAK_|SECONDS_EACH|SKIP_KEPT|SUITES|NO_DISKS|READ_LEASE|OLDER_MAJORS|(MAJOR|NODES|ONLY|ASSERTS)$|PROVE_|.*SEED)'
# The caller may set a seed for all parts, or else assignments for the parts outside the gate.
seed='' other_variables=''
# Each part selects its own tests.
unset PROVE_TESTS TAP_SET LAYERS

part_rows() { grep '^[a-z0-9]' "$parts_file"; }

part_names() { part_rows | awk '{ print $1 }'; }

# part_command NAME: prints nothing if there is no such part
part_command() { part_rows | awk -v name="$1" '$1 == name' | sed -E 's/^(\S+\s+){7}//'; }

# part_field NAME COLUMN
part_field() { part_rows | awk -v name="$1" -v column="$2" '$1 == name { print $column }'; }

gate_parts() { part_rows | awk '$6 == "gate" { print $1 }'; }

# The start of an awk program that needs the groups of paths.  A second line for a group adds to it.
# shellcheck disable=SC2016
read_groups='function paths(first,  i, list) { for (i = first; i <= NF; i++) list = list " " ($i in group ? group[$i] : $i); return list }
	/^@/ { list = paths(2); group[$1] = group[$1] list }'

# Prints a line "NAME RANK SECONDS LANE PATH..." for each part, with the groups of paths expanded.
parts_with_paths()
{
	awk "$read_groups"'
		/^[a-z0-9]/ { row[++n] = $1 " " $2 " " $3 " " $4 }
		/^[ \t]/ { row[n] = row[n] paths(1) }
		END { for (i = 1; i <= n; i++) print row[i] }' "$parts_file"
}

# ---------------------------------------------------------------- what a result depends on

# part_inputs NAME: prints the files, including those that git does not track yet
part_inputs()
{
	local path paths unread=() wanted
	read -ra paths < <(awk -v set="@not-$(part_field "$1" 5)" "$read_groups"' END { print group[set] }' "$parts_file")
	read -ra wanted < <(parts_with_paths | awk -v name="$1" '$1 == name' | cut -s -d' ' -f5-)
	for path in "${paths[@]}"; do
		if [[ $path == +* ]]; then wanted+=("${path#+}"); else unread+=(":!$path"); fi
	done
	{
		git ls-files -coz --exclude-standard -- . "${unread[@]}"
		[ ${#wanted[@]} -eq 0 ] || git ls-files -coz --exclude-standard -- "${wanted[@]}"
	} | sort -zu | tr '\0' '\n'
}

# Prints two hashes of the files that standard input names: of their contents, and of when they were written.  The second one
# reveals a change that has been undone.
hash_files()
{
	perl -MDigest::SHA -MTime::HiRes=lstat -lne 'BEGIN { ($contents, $times) = map { Digest::SHA->new } 1, 2 }
		@stat = lstat $_ or next;
		$contents->add(join "\0", $_, $stat[2] & 0100, -l $_ ? readlink : -f _ && Digest::SHA->new->addfile($_)->digest, "");
		$times->add("$stat[9] ");
		END { print $contents->hexdigest, " ", $times->hexdigest }'
}

# seed_variables SEED: each kind of test has its own variable
seed_variables()
{
	printf '%s\n' {PAXOSKV_DEFAULT_SEED,PAXOSKV_TEST_SEED,SEED_BASE,FUZZ_SEED}="$1" "MUTANT_SHARE=$(($1 % mutant_shares + 1))/$mutant_shares"
}

# part_variables NAME: prints the assignments that the part runs with.  The environment comes last, and so takes precedence.  A part
# of the gate gets the gate's seed from every runner, so that its result counts for the gate.
part_variables()
{
	local name
	if [ -n "$seed" ]; then
		seed_variables "$seed"
	elif [ "$(part_field "$1" 6)" = gate ]; then
		seed_variables $gate_seed
	else
		xargs -rn 1 <<<"$other_variables"
	fi
	for name in $(compgen -e | grep -E "$test_variables"); do say "$name=${!name}"; done
}

# shellcheck disable=SC2046
forget_test_variables() { unset $(compgen -e | grep -E "$test_variables"); }

# part_key NAME: prints the key under which the part's result is recorded, and the second hash of its inputs
part_key()
{
	local contents times
	read -r contents times < <(part_inputs "$1" | hash_files)
	# Without git there is no list of inputs, so no result can be reused.
	git rev-parse --git-dir >/dev/null 2>&1 || contents=$$
	say "$({ say "$pg_major $contents" && part_command "$1" && part_variables "$1"; } | sha256sum | cut -c1-16) $times"
}

# Prints the commit, followed by "+" if there are uncommitted changes.
source_version() { say "$(git rev-parse --short=10 HEAD 2>/dev/null)$([ -z "$(git status --porcelain -unormal 2>&1)" ] || echo +)"; }

# ---------------------------------------------------------------- running parts

# Creates the directory in which steps leave their results.  It is on disk because steps also run in background shells.
begin_steps()
{
	steps_begun=$(now_us)
	results=$(mktemp -d) && mkdir -p "$build" && touch "$results/steps" "$results/failures" || exit 1
	trap 'trap "" INT TERM; end_lane; rm -rf "$results"' EXIT
	trap 'exit 130' INT TERM
}

# The lane is stopped first, or it would record its killed part as a failure and start the next one.
end_lane() { [ -z "$attended_pid" ] || { kill -STOP "$attended_pid"; kill_tree "$attended_pid"; kill -CONT "$attended_pid"; } 2>/dev/null; }

# keep_failure NAME OUTPUT: copies the logs that were written since the step began, which the next part would overwrite.
keep_failure()
{
	local directory
	mkdir -p "$build/failures" && directory=$(mktemp -d "$build/failures/$1.XXXX") && cp "$2" "$directory/output" || return
	(cd "$build" && find check check-*/ -type f -newer "$2.begun" -size -50M -exec cp --parents -t "$directory" {} +) 2>/dev/null
	say "   logs: ${directory#"$top"/}"
}

# step NAME COMMAND [VARIABLE=VALUE...]: runs the shell command and notes its result.  A command that prints "N passed, N failed"
# counts as that many tests, any other as one.  A nonzero exit status is at least one failure, whatever the command printed.
step()
{
	local name=$1 command=$2 begun output status passed failed seconds state=ok
	begun=$(now_us)
	output=$(mktemp "$results/output.XXXXXX")
	touch "$output.begun"
	say "== $name: $command"
	env "${@:3}" bash -c "$command" </dev/null 2>&1 | tee "$output"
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
			keep_failure "$name" "$output"
			[ -z "$seed" ] || say "   to repeat it on $(source_version): tools/check-large --seed $seed $name"
		} >>"$results/failures"
	fi
	seconds=$(seconds_since "$begun")
	say "   $name $state, $seconds s"
	say "$name $state $seconds $passed $failed" >>"$results/steps"
}

# run_parts NAME...: runs each part, and records its result unless its inputs changed meanwhile.
run_parts()
{
	local name key variables
	for name; do
		key=$(part_key "$name")
		mapfile -t variables < <(part_variables "$name")
		step "$name" "$(part_command "$name")" "${variables[@]}"
		if [ "$(part_key "$name")" = "$key" ]; then
			say "${key% *} $(grep "^$name " "$results/steps" | tail -n 1) $(source_version)" >>"$record"
		else
			say "WARNING: the inputs of $name changed while it ran, so its result is not recorded"
		fi
	done
}

# run_lanes NAME...: runs the parts of rank "first" alone.  Tests of servers often wait, so the parts that only compute then run beside
# them, and are reported afterwards.
run_lanes()
{
	local name first=() cpu=() io=()
	for name; do
		case $(part_field "$name" 2)/$(part_field "$name" 4) in
			first/*) first+=("$name") ;;
			*/cpu) cpu+=("$name") ;;
			*) io+=("$name") ;;
		esac
	done
	run_parts "${first[@]}"
	{
		renice -n 10 "$BASHPID" >/dev/null 2>&1
		run_parts "${cpu[@]}"
	} >"$results/cpu-lane" 2>&1 &
	attended_pid=$!
	run_parts "${io[@]}"
	[ ${#cpu[@]} -eq 0 ] || say '== waiting for the linters and the parts that only compute'
	wait "$attended_pid" || step cpu-lane "echo 'it ended early, with status $?'; false"
	attended_pid=''
	cat "$results/cpu-lane"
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

# search_shares SECONDS HISTORY STEPS: prints "NAME SHARE SECONDS" for each part of the search that fits into this time.  The shares are in
# proportion to the rates of failures, except that the frozen engines get at most a fifth.  The yield in the table weighs as much as ten hours
# of the history.  A part that has not passed in this search would probably fail again for the same reason, and is left out.
search_shares()
{
	part_rows | awk -v left="$1" -v prior=10 -v history="$2" -v steps="$3" '
		FILENAME == history { hours[$2] += $4 / 3600; failures[$2] += $3 == "FAILED"; next }
		FILENAME == steps { if ($2 != "ok") spent[$1]; next }
		$7 != "-" && $3 <= left && !($1 in spent) {
			name[++n] = $1
			seconds[n] = $3
			frozen[n] = $7 ~ /f$/
			sum[frozen[n]] += rate[n] = ($7 / 100 * prior + failures[$1]) / (prior + hours[$1])
		}
		END {
			scale = sum[1] > sum[0] / 4 ? sum[0] / 4 / sum[1] : 1
			for (i = 1; i <= n; i++) print name[i], rate[i] * (frozen[i] ? scale : 1), seconds[i]
		}' "$2" "$3" -
}
