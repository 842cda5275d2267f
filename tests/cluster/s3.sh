# shellcheck shell=bash
# Sourced after lib.sh and `scratch`. start_s3 runs SeaweedFS on loopback with authentication on, or skips the test.
# It creates the bucket "backups", exports AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and sets S3_ENDPOINT (http),
# S3_TLS_ENDPOINT, S3_CA (the PEM file that signs it) and S3_PID. The server ends with the test.

find_weed() {
	local prefix=$BUILD/tools/seaweedfs
	WEED=${WEED:-$(command -v weed || echo "$prefix/bin/weed")}
	[ -x "$WEED" ] && return
	command -v micromamba >/dev/null || skip "no SeaweedFS: put weed on PATH, or install micromamba to get it"
	mkdir -p "$BUILD/tools"
	flock "$prefix.lock" "$HERE/../lib/download" 120 micromamba create -q -y -p "$prefix.new" -c conda-forge seaweedfs \
		>"$SCRATCH/micromamba.log" 2>&1 || skip "cannot install SeaweedFS: $(tail -n 1 "$SCRATCH/micromamba.log")"
	mv -T "$prefix.new" "$prefix" || [ -x "$WEED" ] || skip "cannot install SeaweedFS in $prefix"
}

s3_curl() { # path, curl's flags
	curl -sSf --noproxy '*' --max-time 20 --aws-sigv4 aws:amz:us-east-1:s3 -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
		--user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" "${@:2}" "$S3_ENDPOINT/$1"
}

s3_ready() {
	s3_curl backups -X PUT
	s3_curl backups/ready -X PUT --data-binary ready
} >/dev/null 2>&1

start_s3() {
	local dir=$SCRATCH/s3 port
	find_weed
	mkdir -p "$dir"
	unset "${!AWS_@}"
	export AWS_ACCESS_KEY_ID=domicile-test AWS_SECRET_ACCESS_KEY="secret/$RANDOM+$RANDOM"
	printf '{"identities":[{"name":"test","credentials":[{"accessKey":"%s","secretKey":"%s"}],"actions":["Admin","Read","Write","List"]}]}\n' \
		"$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY" >"$dir/users.json"
	S3_CA=$dir/tls.crt
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=s3 -keyout "$dir/tls.key" \
		-addext 'subjectAltName=IP:127.0.0.1,DNS:localhost,DNS:backups.localhost' -out "$S3_CA" 2>/dev/null
	read -r -a port < <(free_ports 9)
	S3_ENDPOINT=http://127.0.0.1:${port[6]}
	# shellcheck disable=SC2034 # for the tests
	S3_TLS_ENDPOINT=https://127.0.0.1:${port[8]}
	env -u AWS_ACCESS_KEY_ID -u AWS_SECRET_ACCESS_KEY setpriv --pdeathsig KILL "$WEED" -logtostderr server -dir="$dir" \
		-ip=127.0.0.1 -ip.bind=127.0.0.1 -master.peers=none -master.telemetry=false -master.volumeSizeLimitMB=256 \
		-master.port="${port[0]}" -master.port.grpc="${port[1]}" -volume.max=100 -volume.minFreeSpace=100MiB \
		-volume.port="${port[2]}" -volume.port.grpc="${port[3]}" -filer -filer.localSocket="$dir/filer.sock" \
		-filer.port="${port[4]}" -filer.port.grpc="${port[5]}" -s3 -s3.config="$dir/users.json" -s3.domainName=localhost \
		-s3.port="${port[6]}" -s3.port.grpc="${port[7]}" -s3.port.https="${port[8]}" -s3.port.iceberg=0 \
		-s3.cert.file="$S3_CA" -s3.key.file="$dir/tls.key" -s3.localSocket="$dir/s3.sock" >"$dir/log" 2>&1 &
	S3_PID=$!
	disown "$S3_PID"
	wait_until 90 s3_ready || setup_failed "SeaweedFS did not start: $(tail -n 3 "$dir/log")"
}
