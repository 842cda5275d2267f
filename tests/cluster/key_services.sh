# shellcheck shell=bash
# shellcheck disable=SC2154 # lib.sh sets output
# Sourced after lib.sh. Runs Vault on loopback, with TLS and in-memory storage, and makes SoftHSM tokens. Their files are
# in $SCRATCH, and the server ends with the test.

HSM_MODULE=/usr/lib/softhsm/libsofthsm2.so

find_key_services() { # or skips the test
	if [ ! -e "$HSM_MODULE" ] || ! command -v pkcs11-tool >/dev/null; then
		skip "no SoftHSM or pkcs11-tool: run make test-deps"
	fi
	find_vault
}
find_vault() { # or skips the test
	local prefix=$BUILD/tools/vault said
	export VAULT=${VAULT:-$prefix/bin/vault}
	[ -x "$VAULT" ] && return
	command -v micromamba >/dev/null || skip "no Vault: install micromamba, or set VAULT to the program"
	mkdir -p "$BUILD/tools"
	said=$("$HERE/../lib/download" 180 micromamba create -q -y -p "$prefix" --override-channels -c conda-forge vault 2>&1) ||
		skip "no Vault: micromamba cannot install it: $(tail -n 1 <<<"$said")"
}

vault_curl() { # path, curl's flags
	curl -sS --fail-with-body --noproxy '*' --max-time 30 --cacert "$VAULT_CA" -H "X-Vault-Token: $VAULT_ROOT" \
		"${@:2}" "$VAULT_URL/v1/$1"
}
vault_post() { # path, JSON. The answer is in $output.
	expect 0 vault_curl "$1" --data "${2:-"{}"}" || finish
}
seal_vault() { vault_post sys/seal; }
unseal_vault() {
	vault_post sys/unseal "{\"key\": \"$VAULT_UNSEAL\"}"
	wait_until 30 vault_curl sys/health || setup_failed "Vault does not become active"
}

# Sets VAULT_URL, VAULT_CA and VAULT_PID, and mounts the transit engine.
start_vault() {
	local dir=$SCRATCH/vault
	configure_vault 'storage "inmem" {}'
	env -i PATH="$PATH" HOME="$dir" setpriv --pdeathsig KILL "$VAULT" server -config "$dir/config.hcl" >"$dir/log" 2>&1 &
	VAULT_PID=$!
	disown "$VAULT_PID"
	initialize_vault
}
configure_vault() { # the storage stanza
	local dir=$SCRATCH/vault port
	mkdir -p "$dir"
	port=$(free_ports 1)
	VAULT_URL=https://127.0.0.1:$port VAULT_CA=$dir/tls.crt VAULT_ROOT=
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=vault -keyout "$dir/tls.key" \
		-addext subjectAltName=IP:127.0.0.1 -out "$VAULT_CA" 2>/dev/null
	cat >"$dir/config.hcl" <<END
$1
listener "tcp" {
  address = "127.0.0.1:$port"
  tls_cert_file = "$VAULT_CA"
  tls_key_file = "$dir/tls.key"
}
api_addr = "$VAULT_URL"
disable_clustering = true
disable_mlock = true
END
}
initialize_vault() {
	wait_until 60 vault_curl sys/seal-status || setup_failed "Vault does not start: $(tail -n 1 "$SCRATCH/vault/log")"
	vault_post sys/init '{"secret_shares": 1, "secret_threshold": 1}'
	read -r VAULT_ROOT VAULT_UNSEAL < <(json 'd["root_token"], d["keys"][0]' <<<"$output")
	unseal_vault
	vault_post sys/mounts/transit '{"type": "transit"}'
}

make_vault_key() { # name; also makes a Vault policy of that name
	vault_post "transit/keys/$1"
	set_vault_policy "$1" update
}
set_vault_policy() { # key, and `update`, which the documentation asks for, or `deny`
	local rights='{ capabilities = [\"'$2'\"] }'
	vault_post "sys/policies/acl/$1" \
		"{\"policy\": \"path \\\"transit/encrypt/$1\\\" $rights\\npath \\\"transit/decrypt/$1\\\" $rights\"}"
}
issue_vault_token() { # key, file
	vault_post auth/token/create "{\"policies\": [\"$1\"], \"no_default_policy\": true}"
	json 'd["auth"]["client_token"]' <<<"$output" >"$2.new"
	mv "$2.new" "$2"
}
revoke_vault_token() { vault_post auth/token/revoke "{\"token\": \"$(cat "$1")\"}"; } # file

# Writes $SCRATCH/agent.hcl from the configuration in the manual, and the role's credentials.
configure_vault_agent() { # Vault policies as JSON, seconds for which a token is valid, directory of the token file
	local role=auth/approle/role/domicile
	vault_post sys/auth/approle '{"type": "approle"}'
	vault_post "$role" "{\"token_policies\": $1, \"token_ttl\": $2}"
	vault_curl "$role/role-id" | json 'd["data"]["role_id"]' >"$SCRATCH/role-id"
	vault_curl "$role/secret-id" --data '{}' | json 'd["data"]["secret_id"]' >"$SCRATCH/secret-id"
	sed -n '/^vault {/,/^```$/p' "$HERE/../../docs/operations/key-services.md" |
		sed "\$d; s|https://[^\"]*|$VAULT_URL|; s|/etc/vault-agent|$SCRATCH|; s|/run/vault-agent|$3|" >"$SCRATCH/agent.hcl"
	grep -qF "\"$VAULT_URL\"" "$SCRATCH/agent.hcl" || { fail "the page has no configuration of Vault Agent"; finish; }
}

# A node with SOFTHSM2_CONF=DIR/softhsm2.conf uses the token in DIR/tokens. Its label is "hsm", and its PIN is in DIR/pin.
disconnect_hsm() { mv "$1/tokens" "$1/away"; } # DIR
connect_hsm() { mv "$1/away" "$1/tokens"; }    # DIR
make_hsm() { # DIR, PIN
	mkdir -p "$1/tokens"
	printf 'directories.tokendir = %s\nlog.level = ERROR\n' "$1/tokens" >"$1/softhsm2.conf"
	echo "$2" >"$1/pin"
	expect 0 env SOFTHSM2_CONF="$1/softhsm2.conf" softhsm2-util --init-token --free --label hsm --pin "$2" --so-pin 0000 || finish
}
hsm() { # DIR, flags of pkcs11-tool
	expect 0 env SOFTHSM2_CONF="$1/softhsm2.conf" pkcs11-tool --module "$HSM_MODULE" --token-label hsm --login \
		--pin "$(cat "$1/pin")" "${@:2}" || finish
}
make_hsm_key() { hsm "$1" --keygen --key-type AES:32 --sensitive --private --label "$2" --id 01; } # DIR, label
# A key's name includes its ID, so another ID withdraws it.
set_hsm_key_id() { hsm "$1" --type secrkey --label "$2" --set-id "$3"; } # DIR, label, ID
hsm_key_name() { echo "pkcs11:token=hsm;object=$2;id=%01?module-path=$HSM_MODULE&pin-source=$1/pin"; } # DIR, label
