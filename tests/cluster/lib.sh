# tests/cluster/lib.sh: shared by the cluster tests; sourced, never run. A test is one script in two acts: started by
# tests/run-cluster it calls `in_demo MAP FLAGS...`, which runs it again inside `domctl demo`, where DEMO_DIR is set. The
# demo owns the nodes, adopts what the test restarts, ends all of it by pid and removes its directory, whatever happens.
#
# Given: OUT (build/release) and BUILD. Lines that begin with "| " are shown also when the test passes.

set -u
: "${OUT:=$PWD/build/release}" "${BUILD:=$PWD/build}"
# Of the clients' choices and the faults. $RANDOM is only for names and addresses that must be unique.
: "${SEED:=${RUN_SEED:-1}}"
export SEED OUT BUILD PATH="$OUT/bin:$PATH"
SELF=$(realpath "$0")
HERE=$(dirname "$SELF")
CHURN=$OUT/tests/cluster/churn
POWERCUT=$BUILD/powercut.so

say() { printf '  %s\n' "$*"; }
shown() { printf '| %s\n' "$*"; }
skip() {
	echo "$*"
	[ "$failed" -eq 0 ] || finish
	exit 77
}
# Ends a test whose environment is unusable: a download failed, or the machine is starved. The runner retries it once.
# Not for anything that the product did wrong; an earlier `fail` takes precedence.
setup_failed() {
	echo "  setup failed: $*"
	[ "$failed" -eq 0 ] || finish
	exit 75
}

# The test's own directory, gone with it. Inside a demo: the demo's, which goes with that.
scratch() {
	if [ -n "${DEMO_DIR:-}" ]; then
		SCRATCH=$DEMO_DIR/scratch
		mkdir -p "$SCRATCH"
	else
		SCRATCH=$(mktemp -d)
		trap 'rm -rf "$SCRATCH"' EXIT
	fi
}

# Ports for servers that start later.
free_ports() { /usr/bin/python3 -IS "$HERE/../lib/free_ports.py" "$BUILD/last-port" "$1"; } # count

# --- demo -----------------------------------------------------------------------------------------------------

inside_demo() { [ -n "${DEMO_DIR:-}" ]; }
in_demo() { # MAP and flags of `domctl demo`; its exit code is the second act's
	domctl demo -q "$@" -- "$SELF"
}
# Every endpoint of lan3: some node of it always answers.
any_node() { export DOMCTL_ENDPOINT="$DOMCTL_ENDPOINT_LAN_A,$DOMCTL_ENDPOINT_LAN_B,$DOMCTL_ENDPOINT_LAN_C"; }

# The end of a test. When it has failed: what the nodes complained of, and at the very end what failed, again.
failed=0 failures=() BLOCKS=
fail() {
	printf '  FAILED: %s\n' "$*"
	# A file, because the variables are lost when this runs in a subshell.
	[ -z "${FAILURE_LOG:-}" ] || printf '  FAILED: %s\n' "$*" >>"$FAILURE_LOG"
	failures+=("$*")
	failed=1
}
finish() {
	[ "$failed" -eq 0 ] && [ -n "$BLOCKS" ] && all_blocks_ran
	local root=${DEMO_DIR:-${PRODUCTION_DIR:+$PRODUCTION_DIR/nodes}}
	if [ "$failed" -ne 0 ] && [ -d "$root" ]; then
		for log in "$root"/*n[0-9]*/log; do
			echo "  -- ${log#"$root"/}"
			{ grep -E 'level=(warn|error)|^domiciled:|DOM-|ssert' "$log" | tail -n 6; tail -n 2 "$log"; } | cut -c 1-240
		done
		printf '  FAILED: %s\n' "${failures[@]}"
	fi
	exit "$failed"
}

# wanted exit code, then a command. Its output stays in $output.
output=
expect() {
	local wanted=$1 code
	shift
	output=$("$@" 2>&1 </dev/null)
	code=$?
	[ "$code" -eq "$wanted" ] && return 0
	fail "exit $code, wanted $wanted: ${*:1:10}"
	printf '%s\n' "$output" | head -n 12 | sed 's/^/      /'
	return 1
}
lacks() { [[ $output != *"$1"* ]] || fail "the answer has '$1': $output"; }
contains() { # the last expect's output
	case $output in *"$1"*) return 0 ;; esac
	fail "the answer lacks '$1'"
	printf '%s\n' "$output" | head -n 12 | sed 's/^/      /'
}

refused() { # CODE, EXIT, command
	expect "$2" "${@:3}" && contains "code  $1"
}

# --- waiting: for something that comes true, polled, with an end ------------------------------------------------

# seconds, then a command that succeeds once it is true.
wait_until() {
	local end=$((SECONDS + $1)) begin_us=${EPOCHREALTIME/[.,]/} look_us pause_us
	shift
	while look_us=${EPOCHREALTIME/[.,]/} && ! "$@" >/dev/null 2>&1; do
		[ "$SECONDS" -ge "$end" ] && return 1
		# As long as the look took, from 50 ms to half a second: who waits leaves the processor to what it waits for.
		pause_us=$((${EPOCHREALTIME/[.,]/} - look_us))
		# Each poll by domctl costs several TLS handshakes, so a long wait polls less often.
		((look_us - begin_us < 1500000)) || pause_us=$((pause_us * 4))
		printf -v pause_us %06d $((pause_us < 50000 ? 50000 : pause_us > 500000 ? 500000 : pause_us))
		sleep "0.$pause_us"
	done
}
# A process shows as a zombie once its first thread has exited, but keeps its ports and locks until the last one has.
ended() { ! kill -0 "$1" 2>/dev/null || [ "$(awk '/^(State|Threads):/ { printf "%s", $2 }' "/proc/$1/status" 2>/dev/null)" = Z1 ]; }
gone() { wait_until "${2:-15}" ended "$1"; }
ends_with() { # exit code, command; for wait_until
	"${@:2}"
	[ $? -eq "$1" ]
}
well() { domctl status -q; }
# Whether the check succeeds and has read every copy. Its result stays in $output.
copies_are_clean() {
	output=$(domctl cluster check -o json 2>&1) &&
		json 'exit(not (lambda c: c and c["clean"] and not c["incomplete"])(d["items"][0]["copies"]))' <<<"$output"
}
# For nodes with sound disks. Their logs also show a copy that an earlier check has replaced.
check_copies() {
	wait_until 60 copies_are_clean || fail "the copy check is not clean: $output"
	! grep 'found damage' "${DEMO_DIR:-$PRODUCTION_DIR/nodes}"/*n[0-9]*/log || fail "a node reports damage"
}

# --- nodes ----------------------------------------------------------------------------------------------------

nodes() { for dir in "$DEMO_DIR"/*-n[0-9]*/; do basename "$dir"; done; }
node_dir() { echo "$DEMO_DIR/$1"; }
node_pid() { cat "$DEMO_DIR/$1/pid"; }
node_port() { sed -n 's/^listen: .*://p' "$DEMO_DIR/$1/domiciled.yaml"; }
running() { local pid; pid=$(node_pid "$1") && [ -n "$pid" ] && ! ended "$pid"; }

kill_node() { # node, signal (KILL)
	local pid
	pid=$(node_pid "$1") || return 1
	kill "-${2:-KILL}" "$pid" || return 1
	case ${2:-} in STOP | CONT) return 0 ;; esac
	# Within minutes the pid can belong to a process or thread of another test.
	gone "$pid" && : >"$DEMO_DIR/$1/pid"
}

# As the demo starts it; variables before the name are the node's: start_node [NAME=VALUE...] NODE [flag...].
# DOMICILED may name another build.
start_node() {
	local variables=() dir
	while [[ $1 == *=* ]]; do
		variables+=("$1")
		shift
	done
	dir=$(node_dir "$1")
	shift
	rm -f "$dir/listening"
	(
		[ -n "${DEMO_PROXY_FD:-}" ] && eval "exec $DEMO_PROXY_FD>&-"
		exec env "${variables[@]}" "${DOMICILED:-$OUT/bin/domiciled}" --config "$dir/domiciled.yaml" \
			--listening-file "$dir/listening" "$@" >>"$dir/log" 2>&1 </dev/null
	) &
	echo $! >"$dir/pid"
	disown $! # the shell need not say how it ended
}
listening() { [ -s "$DEMO_DIR/$1/listening" ]; }
await_node() { # until it listens; 1 when it ended instead
	local end=$((SECONDS + 20))
	until listening "$1"; do
		running "$1" && [ "$SECONDS" -lt "$end" ] || return 1
		sleep 0.02
	done
}

# lead NODE: it gets to lead every shard.
lead() { # a hand-over that the load of the moment has spoiled is asked for again
	wait_until 40 takes_all "${1%-n[0-9]*}" || fail "$1 does not get to lead every shard: $(domctl shard list 2>&1)"
}
takes_all() {
	local shard
	leads_all "$1" && return
	for shard in $(domctl shard list -o name); do
		domctl shard lead "$shard" --in "$1" >/dev/null
	done
	wait_until 5 leads_all "$1"
}
leads_all() { [ "$(domctl shard list -o json | json 'all((i["leader"] or "").startswith("'"$1"'/") for i in d["items"])')" = True ]; }

# --- the wire, where the map has one ----------------------------------------------------------------------------

proxy() { # a line of tools/demo/proxy.h
	local answer
	echo "$*" >&"$DEMO_PROXY_FD"
	read -r -t 5 -u "$DEMO_PROXY_FD" answer && [ "$answer" = ok ]
}

# --- Redis ------------------------------------------------------------------------------------------------------

redis() { # URL, commands: one a line. The answers as they come, with | for the end of a line.
	python3 - "$@" <<'END'
import socket, sys
host, port = sys.argv[1].removeprefix("redis://").rsplit(":", 1)
with socket.create_connection((host, int(port)), 5) as s:
    s.settimeout(15)
    s.sendall("".join(line + "\r\n" for line in sys.argv[2:]).encode())
    s.shutdown(socket.SHUT_WR)
    answer = b""
    while more := s.recv(65536):
        answer += more
print(answer.decode().replace("\r\n", "|"))
END
}

# --- pages ------------------------------------------------------------------------------------------------------

# This test answers for the page: it fails unless it has run each of its blocks of commands, but for those behind a line
# `<!-- not run: why -->`. tests/checks/docs sees to it that every page has such a test. The blocks are files in $BLOCKS.
page() { # its path in the tree; after `scratch`
	BLOCKS=$SCRATCH/blocks
	mkdir -p "$BLOCKS"
	awk -v name="$BLOCKS/${1//\//-}" '
		/^```$/ && file { close(file); file = "" }
		file { print >file }
		/^```sh$/ && before !~ /^<!-- not run: [^ ].* -->$/ { file = sprintf("%s:%04d.sh", name, NR) }
		{ before = $0 }' "$HERE/../../$1" || fail "there is no page $1"
}
all_blocks_ran() {
	local block
	for block in "$BLOCKS"/*.sh; do
		[ -e "$block.ran" ] || fail "nothing has run ${block##*/}: $(head -n 1 "$block")"
	done
}

# Runs a block in this shell, as who types it does. Each command ends with 0, or as its comment `# exit N` says; else the
# test ends here. Never as a condition (if, &&, ||), where bash does not tell of commands that fail.
step() { # FILE
	local -
	set -o pipefail
	touch "$1.ran"
	sed 's/^/$ /' "$1" >&2
	trap '{ fail "${1##*/} does not do what it says: exit $? of $BASH_COMMAND"; finish; } >&2' ERR
	eval "$(sed -E 's/^(.*) # exit ([0-9]+)(:.*)?$/ends_with \2 \1/' "$1")"
	trap - ERR
}
follow() { # WORDS: the one block that has them
	local found
	found=$(grep -lF -- "$1" "$BLOCKS"/*.sh)
	[ -f "$found" ] || { fail "no block, or more than one, has '$1'"; finish; } >&2
	step "$found"
}

# Debian's, with nothing loaded: this is called in loops, and a version manager's wrapper takes several times as long.
json() { /usr/bin/python3 -IS -c "import json,sys; exit=sys.exit; d=json.load(sys.stdin); print($1)"; }
