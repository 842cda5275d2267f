# shellcheck shell=bash
# Shared by the tests on real Kubernetes. A test calls `in_cluster`, which runs it again inside a new cluster, and then `run_phases`.
# A phase keeps its state in the cluster and in $SCRATCH, so it can be run again in a cluster that is still up.
# Given: OUT, BUILD, and PREVIOUS, the built tree of the last release.
# shellcheck source=../cluster/lib.sh
. "$(dirname "$0")/../cluster/lib.sh"
TREE=$(realpath "$HERE/../..")
export CHART=$TREE/deploy/kubernetes PATH=$BUILD/tools/kubernetes/bin:$PATH

# The settings of this computer that Kubernetes changes if it can, and the cgroups that it would leave.
computer_state() {
	grep -H . /proc/sys/{vm/{overcommit_memory,panic_on_oom},kernel/{hostname,panic,panic_on_oops,keys/root_max{keys,bytes}}} \
		/proc/sys/net/{ipv4/{ip_forward,conf/all/route_localnet},netfilter/nf_conntrack_{max,buckets}} 2>/dev/null
	find /sys/fs/cgroup \( -name 'kubepods*' -o -name "domicile-test-$$-*" \) -prune -print -o -name 'domicile-test-*' -prune 2>/dev/null
}

in_cluster() { # 'IMAGE...' 'ZONE...'
	local LOGS=$BUILD/kubernetes/logs/${SELF##*/} before image images=
	if [ -n "${CONTROL_PLANE:-}" ]; then
		SCRATCH=$STATE/scratch
		rm -rf "$SCRATCH/blocks"
		mkdir -p "$SCRATCH" && cd "$SCRATCH" || exit 1
		return
	fi
	for image in base $1; do images+=" $BUILD/kubernetes/$image.tar"; done
	rm -rf "$LOGS"
	before=$(computer_state)
	# The runner's file cannot be opened by name from inside.
	# shellcheck disable=SC2094
	FAILURE_LOG=/dev/fd/8 "$HERE/isolate" $$ "$HERE/cluster" "$LOGS" "$images" "$2" "$SELF" 8>>"${FAILURE_LOG:-/dev/null}" || failed=1
	diff <(echo "$before") <(computer_state) || fail "the cluster has changed this computer"
	exit "$failed"
}

run_phases() { # NAME...: each has a function phase_NAME, and needs those before it
	local phase began
	[ -z "${PHASES:-}" ] || read -r -a selected <<<"$PHASES"
	for phase in "${selected[@]:-$@}"; do
		began=$SECONDS
		"phase_$phase"
		[ "$failed" -eq 0 ] || { kubectl get pods --all-namespaces -o wide; finish; }
		shown "$phase: $((SECONDS - began)) s"
	done
	[ -z "${PHASES:-}" ] || BLOCKS=
	finish
}
must() { expect 0 "$@" || { kubectl get pods --all-namespaces -o wide; finish; }; }
eventually() { wait_until 300 "$@" || { fail "this never comes true: $*"; "$@"; kubectl get pods --all-namespaces -o wide; finish; }; }
prints() { [ "$("${@:2}")" = "$1" ]; } # TEXT COMMAND...

# --- what a reader of the page has before the first command ---------------------------------------------------

# The mock ends with the cluster.
start_s3() {
	PYTHONPATH=$TREE/tests/lib python3 -B - >s3 2>"$LOGS/s3.log" <<-'END' &
		import os, signal
		from s3_mock import ACCESS_KEY, SECRET_KEY, S3Mock
		s3 = S3Mock(host=os.environ["CONTROL_PLANE"])
		print(s3.url("eu"), s3.url("us"), ACCESS_KEY, SECRET_KEY, flush=True)
		signal.pause()
	END
	eventually test -s s3
}

# Makes the changes that the page lists to TREE's production.yaml, and lowers the number of shards.
write_topology() { # TREE
	local eu_url us_url access_key secret_key credentials='\n    credentials_file: secrets/s3'
	start_s3
	read -r eu_url us_url access_key secret_key <s3
	(umask 077 && mkdir -p acme/secrets &&
		printf '%s\n' "AWS_ACCESS_KEY_ID=$access_key" "AWS_SECRET_ACCESS_KEY=$secret_key" >acme/secrets/s3)
	sed -E -e '/^cluster:/a kubernetes: true' -e 's/shards: 8/shards: 2/' \
		-e 's/region: ([a-z0-9-]+), zone: (.), address: [a-z0-9.]+/region: \1, zone: \1\2/' \
		-e "s|file:///mnt/backup/eu|\"$eu_url\"$credentials|" -e "s|file:///mnt/backup/us|\"$us_url\"$credentials|" \
		"$1/deploy/production.yaml" >cluster.yaml
	echo 'image: { repository: docker.io/library/domicile }' >own-values.yaml
}

# --- the cluster ---------------------------------------------------------------------------------------------

k="kubectl --context eu-west-1 --namespace domicile-eu-west-1" # As the page sets it.
eu() { $k "$@"; }
ops() { eu exec ops -- domctl "$@"; }
deploy() { follow 'domctl cluster prepare cluster.yaml'; }
pod_field() { eu get pod "domicile-node-$1-0" -o "jsonpath={$2}"; } # NODE PATH
is_ready() { prints True pod_field "$1" '.status.conditions[?(@.type=="Ready")].status'; }
is_unready() { prints False pod_field "$1" '.status.conditions[?(@.type=="Ready")].status'; }
node_pods() { # TEMPLATE: one line for each node's pod in production
	kubectl get pods --all-namespaces --selector app.kubernetes.io/name=domicile \
		-o "jsonpath={range .items[*]}{.metadata.namespace} $1{\"\\n\"}{end}" | sed -n 's/^domicile-[^ ]* //p'
}
processes() { node_pods '{.metadata.name} {.metadata.uid} {.status.containerStatuses[0].restartCount}'; }
all_are_ready() { prints True sort -u <(node_pods '{.status.conditions[?(@.type=="Ready")].status}'); }
# domctl as the application in a region, through that region's Service.
app() { domctl --endpoint "clients.domicile-$1:7470" --certs acme/clients/app --as-region "$1" "${@:2}"; }

# --- load ----------------------------------------------------------------------------------------------------

# Two clients in each jurisdiction, for its own keys, and two for global ones. Each makes up to 10 requests a second.
start_load() { # CHURN NAME
	local region prefix
	rm -f stop-load load-*
	load_pids=()
	while read -r region prefix; do
		DOMCTL_ENDPOINT=clients.domicile-$region:7470 DOMCTL_CERTS=acme/clients/app DOMCTL_AS_REGION=$region \
			"$1" --prefix "$prefix/$2/" --threads 2 --think-us 100000 --seconds 3600 --until-file stop-load --seed "$SEED" \
			>"load-$prefix" 2>&1 &
		load_pids+=($!)
	done <<-END
		eu-west-1 eu
		us-east-1 us
		eu-central-1 global
	END
}

# The history must be linearizable, and no request may have failed. An absent key and a lost compare-and-set are answers.
stop_load() {
	local pid file
	touch stop-load
	for pid in "${load_pids[@]}"; do wait "$pid" || fail "a client exits with $?: $(grep -hv 'in each second' load-*)"; done
	for file in load-*; do
		cp "$file" "$LOGS/$file-$SECONDS.log"
		shown "$file:$(grep -h 'operations:' "$file");$(grep -o ' longest stall.* ms' "$file")"
		grep -Eq '^ +[0-9]+ operations:( [0-9]+ (DOM_)?(OK|NOT_FOUND|CONFLICT))+$' "$file" || fail "requests failed: $(head -n 1 "$file")"
	done
}
