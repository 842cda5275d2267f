# shellcheck shell=bash
# Finds and damages the files of replicas. Sourced after lib.sh.

shard_of() { domctl shard list --policy "$1" -o name; }
# The directory of the engine, by its unencrypted label.
engine_of() { # NODE SHARD
	python3 - "$(node_dir "$1")/data/shards" "$2" <<'END'
import glob, struct, sys
for label in glob.glob(sys.argv[1] + "/*.label"):
    if open(label, "rb").read()[9:17] == struct.pack("<Q", int(sys.argv[2])):
        print(label.removesuffix(".label"))
END
}
flip_byte() { # FILE PERCENT
	python3 - "$@" <<'END'
import os, sys
with open(sys.argv[1], "r+b") as file:
    at = os.path.getsize(sys.argv[1]) * int(sys.argv[2]) // 100
    byte = os.pread(file.fileno(), 1, at)[0]
    os.pwrite(file.fileno(), bytes([byte ^ 1]), at)
END
}
largest_table() { find "$1" -name '*.sst' -printf '%s %p\n' | sort -n | tail -n 1 | cut -d' ' -f2; }
stop_all() { for node in $(nodes); do kill_node "$node" TERM || fail "$node does not stop"; done; }
start_all() {
	for node in $(nodes); do start_node "$node"; done
	for node in $(nodes); do await_node "$node" || fail "$node does not start"; done
}
all_running() { for node in $(nodes); do running "$node" || fail "$node has stopped"; done; }
says() { "${@:2}" 2>&1 | grep -qF -- "$1"; } # TEXT COMMAND
