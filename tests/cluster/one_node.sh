# shellcheck shell=bash
# Sourced after lib.sh: runs the test beside a single node that has the HTTP and Redis ports.
inside_demo || {
	in_demo "$HERE/one_map.yaml" --policies "$HERE/one.yaml" --redis 127.0.0.1:0
	exit
}
scratch
NODE=lan-a-n1

restart_node() { # flags for domiciled
	kill_node "$NODE" TERM
	start_node "$NODE" "$@"
	await_node "$NODE" || fail "the node does not start"
}

# True if the sample's whole value matches the regular expression.
metric_is() { # sample without the prefix, regular expression
	curl -sSf --max-time 10 "$DEMO_HTTP_LAN_A/metrics" | grep -F "domicile_$1 " | grep -qE " ($2)\$"
}

await_metric() {
	wait_until 30 metric_is "$1" "$2" || fail "$1 does not become $2"
}
