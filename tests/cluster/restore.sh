# shellcheck shell=bash
# Shared by the restore tests; sourced after lib.sh. Targets are directories under $KEPT, unless BACKUP_URL is set to a
# URL in which NAME stands for the target's name.

# Makes $KEPT, a directory that outlives the test's clusters.
keep_directory() {
	scratch
	export KEPT=$SCRATCH
}
target_url() { local url=${BACKUP_URL:-file://$KEPT/NAME}; echo "${url//NAME/$1}"; }
add_target() { # NAME PLACE [KEY FILE]
	[ -n "${BACKUP_URL:-}" ] || mkdir -p "$KEPT/$1"
	[ -e "$KEPT/$1.key" ] || domctl backup keygen "$KEPT/$1.key" >/dev/null 2>&1
	domctl backup target add "$1" "$(target_url "$1")" --place "$2" --key-file "${3:-$KEPT/$1.key}"
}

crash_node() { kill_node "$1" || fail "$1 did not end"; }

# Restores and waits. The report stays in $output, and standard error in $SCRATCH/stderr.
restore() {
	output=$(domctl backup restore --wait -o json "$@" 2>"$SCRATCH/stderr") && return
	fail "restore $*: exit $?: $(cat "$SCRATCH/stderr")"
	finish
}
counted() { # FIELD TOTAL
	local total
	total=$(json "sum(i['$1'] for i in d['items'])" <<<"$output")
	[ "$total" = "$2" ] || fail "line ${BASH_LINENO[0]}: $total keys are $1, not $2"
}
value_is() { [ "$(domctl key get "$1" 2>&1)" = "$2" ] || fail "$1 is not '$2': $(domctl key get "$1" 2>&1)"; }
rows() { seq "$2" | sed "s|.*|$1&,${3:-value}-&|"; } # PREFIX COUNT [VALUE], as CSV
import_rows() { rows "$@" | domctl key import - --format csv --existing overwrite -q >/dev/null || fail "cannot import $1"; }
