# shellcheck shell=bash
# Shared by the compatibility tests. RELEASED is the directory that build-release filled, and RELEASED_LEVEL
# the feature level of that release.
# shellcheck source=tests/cluster/lib.sh
. "$(dirname "$0")/../cluster/lib.sh"
OLD_OUT=${RELEASED:?run this through make compat}/build/release

old() { "$OLD_OUT/bin/domctl" "$@"; }
cli_is_rebound() { domctl binding which cli/a | grep -q home && ! domctl operation list -o json | grep -q '"state":"running"'; }
level_is() { [ "$(domctl cluster version -o json | json 'd["items"][0]["feature_level"]')" = "$1" ]; }
newest_level() { domctl cluster version -o json | json 'max(n["newest_level"] for n in d["items"][0]["nodes"])'; }
finalized() { domctl cluster upgrade finalize && level_is "$(newest_level)" && ! level_is "$RELEASED_LEVEL"; }
finalize() { wait_until 30 finalized || fail "the upgrade is not finalized: $(domctl cluster upgrade status 2>&1)"; }
first_shard() { old shard list --policy "$1" -o name | head -n 1; }

restart_all() { # BUILD_DIRECTORY. Nodes in lan-a crash and replay their journals; the others shut down cleanly.
	local node
	[ "$failed" -eq 0 ] || finish
	say "restarting with $1"
	for node in $(nodes); do
		running "$node" || continue
		case $node in
		lan-a-*) kill_node "$node" KILL ;;
		*) kill_node "$node" TERM ;;
		esac || fail "$node does not stop"
	done
	for node in $(nodes); do DOMICILED=$1/bin/domiciled start_node "$node"; done
	for node in $(nodes); do await_node "$node" || fail "$node does not start"; done
	wait_until 60 well || { fail "the cluster is not healthy: $(domctl status 2>&1)"; finish; }
}

# Programs built against the released header, with the released library and then with the current one.
check_released_programs() {
	local library client=$DOMCTL_CERTS/client-$DOMCTL_AS_REGION run=0
	for library in "$OLD_OUT/lib" "$OUT/lib"; do
		local -x LD_LIBRARY_PATH=$library
		expect 0 ldd "$OLD_OUT/bin/churn-shared" && contains "$library/libdomicile.so.0"
		expect 0 "$OLD_OUT/bin/hello" "$DOMCTL_ENDPOINT" "$DOMCTL_CERTS/cas.pem" "$client.crt" "$client.key" &&
			contains "it works"
		expect 0 "$OLD_OUT/bin/churn-shared" --regions lan-a,lan-b --seconds 1 --think-us 5000 --prefix "churn$((run++))/"
	done
}

watch_saw_write() { old key put watched/key event && grep -q watched/key "$SCRATCH/watch"; }

check_released_key_commands() {
	local version level watcher
	expect 0 old key put cli/a first --ttl 1h
	version=$(old key get cli/a -o json | json 'd["items"][0]["version"]')
	expect 0 old key cas cli/a "$version" second
	expect 16 old key cas cli/a "$version" third
	expect 0 old key get cli/a && contains second
	for level in session nearest bounded=5000; do
		wait_until 20 old --as-region lan-c key get cli/a --read "$level" || fail "no answer to a $level read"
	done
	expect 0 old key txn --expect 'cli/{7}a=0' --put 'cli/{7}a=x' --put 'cli/{7}b=y'
	expect 0 old key scan cli/ && contains 'cli/{7}b'
	expect 0 old key delete 'cli/{7}b'
	expect 1 old key get 'cli/{7}b'
	expect 3 old --as-region lan-b key put home/refused value
	"$OLD_OUT/bin/domctl" key watch watched/ -o jsonl >"$SCRATCH/watch" &
	watcher=$!
	wait_until 20 watch_saw_write || fail "the released domctl receives no watch event"
	kill "$watcher"
}

check_released_admin_commands() {
	local command
	wait_until 60 old status -q || fail "the released domctl reports: $(old status 2>&1)"
	while read -r -a command; do
		expect 0 old "${command[@]}" -o json
	done <<-END
		slow
		cluster show
		cluster version
		cluster upgrade status
		region list
		region rtt
		node list
		node show lan-a/a/n1
		policy list
		policy history open
		binding list
		shard show $(first_shard open)
		shard rebalance --dry-run
		key where cli/a
		key explain cli/a
		operation list
		audit heads
		audit show
		audit verify
		report residency
	END
	expect 0 old debug bundle "$SCRATCH/bundle.tar.gz"
	expect 0 old audit proof cli/a --file "$SCRATCH/proof.json"
	expect 0 old audit check "$SCRATCH/proof.json" --cas "$DOMCTL_CERTS/cas.pem"
	expect 0 old residency scan --policy home

	{ cat "$HERE/policies.yaml"; echo '  "cli/": home'; } >"$SCRATCH/changed.yaml"
	expect 0 old policy plan "$SCRATCH/changed.yaml" && contains cli/
	expect 0 old policy apply "$SCRATCH/changed.yaml" --yes --wait --timeout 60s
	# The released --wait returns at once if the node that it asks has not applied the change yet.
	wait_until 60 cli_is_rebound || fail "the binding is not active: $(domctl binding which cli/a 2>&1)"
	expect 0 old shard split "$(first_shard home)" --wait --timeout 60s
	expect 0 old node drain lan-b/a/n1 --leads-only
	expect 0 old node undrain lan-b/a/n1
	expect 0 old key get cli/a && contains second
	wait_until 60 old policy verify || fail "the released domctl reports: $(old policy verify 2>&1)"
}

check_released_clients() {
	check_released_programs
	check_released_key_commands
	check_released_admin_commands
}
