# shellcheck shell=bash
# Shared by the tests of the copy check; sourced after lib.sh. Starts lan3 with one shard, $shard, whose key `account` is 1000.
inside_demo || { in_demo lan3 --policies "$HERE/copy_check.yaml" --redis 127.0.0.1:0; exit; }
scratch
any_node
export DOMCTL_AS_REGION=lan-a

answer() { # kind, exit code, command. Its JSON must match the schema, and is kept for `holds`.
	"${@:3}" -o json >"$SCRATCH/answer" 2>"$SCRATCH/error"
	local code=$?
	[ "$code" -eq "$2" ] || fail "exit $code, wanted $2: ${*:3}: $(cat "$SCRATCH/error")"
	python3 "$HERE/../lib/schema.py" "$1" <"$SCRATCH/answer" || fail "${*:3} does not match the schema $1"
}
holds() { # A Python expression about the answer's item, i.
	/usr/bin/python3 -IS -c '
import json, sys
i = json.load(sys.stdin)["items"][0]
def by_node(item): return sorted(item["copies"], key=lambda copy: copy["label"])
def states(item): return " ".join(copy["state"] for copy in by_node(item))
sys.exit(not eval("(" + sys.argv[1] + ")"))' "$1" <"$SCRATCH/answer" || fail "not $1: $(tr -d ' \n' <"$SCRATCH/answer" | head -c 1500)"
}

edit_copy() { # node, key, and a value unless the row is to be deleted
	kill_node "$1" TERM
	expect 0 "$OUT/tests/cluster/edit_row" "$(node_dir "$1")/data" "${@:2}"
	start_node "$1"
	await_node "$1" || fail "$1 does not start"
	wait_until 30 well || fail "$1 does not return"
}
serves_value() {
	domctl key scan "$2" --read nearest --as-region "$1" -o json |
		json "exit([(i['served_by'], i['value']) for i in d['items']] != [('lan/$1/a/n1', '$3')])"
}
copy_has() { wait_until 15 serves_value "$@"; } # region, key, value
await_clean() {
	wait_until 40 domctl shard check "$shard" || fail "the copies do not agree: $(domctl shard check "$shard" 2>&1)"
}

expect 0 domctl key put account 1000
shard=$(domctl shard of account -o name)
