# shellcheck shell=bash
# shellcheck disable=SC2154 # lib.sh sets output
# Sourced after lib.sh. Runs Debian's OpenID Connect provider Glewlwyd and Apache on loopback, with their files in the current
# directory. Both end with the test.

GLEWLWYD=$BUILD/tools/glewlwyd

# Installing Glewlwyd's package would start a public service with a default password, so it is only unpacked.
find_provider() { # or skips the test
	local needs=(apache2-bin libapache2-mod-auth-openidc) said
	command -v apt-get >/dev/null || skip "no apt-get, which fetches Apache and Glewlwyd"
	said=$("$HERE/../checks/deps" "${needs[@]/%/=dpkg:}" 2>&1) || skip "no Apache: $(tail -n 1 <<<"$said")"
	mkdir -p "$GLEWLWYD"
	if [ ! -x "$GLEWLWYD/usr/bin/glewlwyd" ]; then
		said=$(cd "$GLEWLWYD" && apt-get download glewlwyd 2>&1 && mv glewlwyd_*.deb package.deb && dpkg-deb -x package.deb .) ||
			setup_failed "cannot fetch Glewlwyd: $(tail -n 1 <<<"$said")"
	fi
	mapfile -t needs < <(dpkg-deb -f "$GLEWLWYD/package.deb" Depends | tr , '\n' | awk '$1 ~ /^(lib|glewlwyd-)/ { print $1 }')
	said=$("$HERE/../checks/deps" "${needs[@]/%/=dpkg:}" 2>&1) || skip "no Glewlwyd: $(tail -n 1 <<<"$said")"
}

provider_api() { # method, path, JSON
	expect 0 curl -sS --fail-with-body --noproxy '*' --max-time 60 -b provider.cookies -c provider.cookies -X "$1" \
		-H 'Content-Type: application/json' --data "$3" "$PROVIDER/api/$2" || finish
}

# Sets PROVIDER. The client `domicile` has the secret that the manual shows.
start_provider() { # port, the client's redirect URI
	local modules=$GLEWLWYD/usr/lib/glewlwyd
	PROVIDER=http://127.0.0.1:$1
	/usr/bin/python3 -I -c 'import sqlite3, sys; sqlite3.connect("provider.db").executescript(sys.stdin.read())' \
		<"$GLEWLWYD/usr/share/dbconfig-common/data/glewlwyd/install/sqlite3"
	cp -rL /usr/share/glewlwyd/webapp webapp 2>/dev/null # Some of the package's links lead nowhere.
	rm -r webapp/config.json && cp /etc/glewlwyd/config-*.json/config.json webapp
	{
		sed -E "s|^port=.*|port=$1|; s|_G_EXTRNAL_URL_|$PROVIDER|; s|/usr/lib/glewlwyd|$modules|; s|^log_mode=.*|log_mode=\"console\"|
			s|^cookie_same_site=.*|cookie_same_site=\"lax\"|; /^@include/d" "$GLEWLWYD/usr/share/glewlwyd/templates/glewlwyd-debian.conf.properties"
		echo "bind_address=\"127.0.0.1\" static_files_path=\"$PWD/webapp/\" database={ type=\"sqlite3\" path=\"$PWD/provider.db\" }"
	} >provider.conf
	setpriv --pdeathsig KILL "$GLEWLWYD/usr/bin/glewlwyd" --config-file provider.conf >provider.log 2>&1 &
	disown $!
	wait_until 60 curl -fs --noproxy '*' "$PROVIDER/config" || setup_failed "Glewlwyd does not start: $(tail -n 3 provider.log)"

	provider_api POST auth/ '{"username": "admin", "password": "password"}'
	provider_api PUT mod/user/database '{"module": "database", "name": "database", "order_rank": 0, "readonly": false,
		"parameters": {"use-glewlwyd-connection": true, "data-format": {"groups": {"multiple": true, "read": true, "write": true}}}}'
	provider_api PUT mod/user/database/reset '{}'
	provider_api PUT scope/openid '{"display_name": "Open ID", "password_required": true, "password_max_age": 0, "scheme": {}}'
	openssl genrsa -out provider.key 2048 && openssl rsa -in provider.key -pubout -out provider.pub 2>/dev/null
	provider_api POST mod/plugin/ '{"module": "oidc", "name": "oidc", "parameters": {"iss": "'"$PROVIDER"'/api/oidc",
		"jwt-type": "rsa", "jwt-key-size": "256", "jwks-show": true,
		"key": "'"$(awk -v ORS='\\n' 1 provider.key)"'", "cert": "'"$(awk -v ORS='\\n' 1 provider.pub)"'",
		"access-token-duration": 3600, "refresh-token-duration": 3600, "code-duration": 600, "refresh-token-rolling": false,
		"allow-non-oidc": false, "auth-type-code-enabled": true, "auth-type-token-enabled": false,
		"auth-type-id-token-enabled": true, "auth-type-none-enabled": false, "auth-type-password-enabled": false,
		"auth-type-client-enabled": false, "auth-type-refresh-enabled": false, "secret-type": "public", "allowed-scope": ["openid"],
		"claims": [{"name": "preferred_username", "user-property": "username", "type": "string", "mandatory": true},
			{"name": "groups", "user-property": "groups", "type": "string", "mandatory": true}]}}'
	provider_api POST client/ '{"client_id": "domicile", "name": "Domicile", "confidential": true, "enabled": true, "scope": [],
		"client_secret": "CLIENT-SECRET", "token_endpoint_auth_method": ["client_secret_basic"], "authorization_type": ["code"],
		"redirect_uri": ["'"$2"'"]}'
}

add_person() { # name, groups as a JSON list. The password is "password".
	provider_api POST user/ '{"username": "'"$1"'", "password": "password", "enabled": true, "scope": ["openid"], "groups": '"$2"'}'
}

# Runs the configuration of the manual, with only its addresses and its directory changed. Sets APACHE_PID.
start_apache() { # port, the node's HTTP port
	local module
	{
		for module in mpm_event authn_core authz_core authz_user ssl headers proxy proxy_http auth_openidc; do
			echo "LoadModule ${module}_module /usr/lib/apache2/modules/mod_$module.so"
		done
		printf '%s\n' "Listen 127.0.0.1:$1" "ServerName localhost" "PidFile apache.pid" "ErrorLog apache.log" "User www-data" \
			"Group www-data"
		sed -n '/^<VirtualHost/,/^<\/VirtualHost/p' "$HERE/../../docs/operations/single-sign-on.md" |
			sed "s|:443>|:$1>|; s|console.example.net|localhost|; s|https://idp.example.net|$PROVIDER/api/oidc|
				s|n1.example.net:7471|localhost:$2|; s|/etc/apache2/sso|$PWD|"
	} >apache.conf
	# Apache signals its whole process group when it stops.
	setsid setpriv --pdeathsig TERM /usr/sbin/apache2 -d "$PWD" -f apache.conf -DFOREGROUND >>apache.log 2>&1 &
	export APACHE_PID=$!
	disown "$APACHE_PID"
	wait_until 60 curl -sk --noproxy '*' "https://localhost:$1" || { fail "Apache does not start: $(tail -n 3 apache.log)"; finish; }
}
