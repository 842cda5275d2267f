# tests/redis/lib.sh: redis-server beside Domicile, for tests and benchmarks; sourced, never run.

# start_redis_server DIR [FLAG...]: with its data in DIR, on the socket DIR/socket and, with REDIS_PORT=1, on a free port
# of loopback too, whose URL is then in REDIS_SERVER_URL. It is REDIS_SERVER_PID, and whoever started it ends it.
# REDIS_PROGRAM names another server, such as valkey-server.
start_redis_server() {
	local dir=$1 port=0 tries
	shift
	mkdir -p "$dir"
	for tries in 1 2 3 4 5; do # somebody else may take the port first
		[ -n "${REDIS_PORT:-}" ] && port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
		"${REDIS_PROGRAM:-redis-server}" --port "$port" --bind 127.0.0.1 --unixsocket "$dir/socket" --dir "$dir" --save "" "$@" >"$dir/log" 2>&1 </dev/null &
		REDIS_SERVER_PID=$!
		REDIS_SERVER_URL=redis://127.0.0.1:$port
		while kill -0 "$REDIS_SERVER_PID" 2>/dev/null; do
			[ "$(redis-cli -s "$dir/socket" ping 2>/dev/null)" = PONG ] && return 0
			sleep 0.05
		done
	done
	tail -n 3 "$dir/log" >&2
	return 1
}
