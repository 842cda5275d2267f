/* The encryption settings and the names of keys. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "config/server.h"

static struct server_config config;
static struct config_errors errors;

static bool load(const char *encryption)
{
	char path[] = "/tmp/domicile-config-XXXXXX";
	const int fd = mkstemp(path);

	assert_true(dprintf(fd, "cluster: c\nplace: a/b/c\nlisten: 127.0.0.1:1\nencryption:\n  %s\n", encryption) > 0);
	close(fd);
	config_errors_init(&errors);
	const bool loaded = config_server_load(path, NULL, NULL, &config, &errors);

	unlink(path);
	return loaded;
}

static void encryption_is_off_by_default(void **state)
{
	(void)state;
	assert_true(load(""));
	assert_null(config_encryption_key(&config.encryption, 0));
	assert_int_equal(config.encryption.check_us, 15000000);
	assert_int_equal(config.encryption.grace_us, 3600000000);
	assert_int_equal(config.encryption.rewrite_within_us, 86400000000);
	assert_true(load("key: off"));
	assert_null(config_encryption_key(&config.encryption, 0));
}

static void all_settings_are_read(void **state)
{
	static const char *const names[] = { "exec:kms --key 'a, b'", "vault:https://v:8200/transit/eu",
		"pkcs11:token=t;object=o?module-path=/m&pin-source=/p", "file:/old" };

	(void)state;
	assert_true(load("key: >\n    exec:kms\n    --key 'a, b'\n"
			 "  policies:\n    eu: vault:https://v:8200/transit/eu\n"
			 "    us: pkcs11:token=t;object=o?module-path=/m&pin-source=/p\n"
			 "  previous_keys: file:/old\n  check_every: 1s\n  grace: 0\n  rewrite_within: 2d\n"
			 "  vault_token_file: /token\n  vault_ca: /ca.pem\n  vault_namespace: bank/eu/"));
	for (uint32_t i = 0; i < 4; i++)
		assert_string_equal(config_encryption_key(&config.encryption, i), names[i]);
	assert_null(config_encryption_key(&config.encryption, 4));
	assert_string_equal(config.encryption.policies[1].policy, "us");
	assert_int_equal(config.encryption.check_us, 1000000);
	assert_int_equal(config.encryption.grace_us, 0);
	assert_int_equal(config.encryption.rewrite_within_us, 172800000000);
	assert_string_equal(config.encryption.vault.token_file, "/token");
	assert_string_equal(config.encryption.vault.ca_file, "/ca.pem");
	assert_string_equal(config.encryption.vault.namespace, "bank/eu");
}

static void a_vault_name_has_parts(void **state)
{
	struct key_name name;

	(void)state;
	assert_null(key_name_parse(
		"vault:https://[fd00::1]:8200/eu/transit/k.1?ca-file=/c&namespace=n&token-file=/t", &name));
	assert_int_equal(name.kind, KEY_KIND_VAULT);
	assert_string_equal(name.vault.origin, "https://[fd00::1]:8200");
	assert_string_equal(name.vault.mount, "eu/transit");
	assert_string_equal(name.vault.key, "k.1");
	assert_string_equal(name.vault.ca_file, "/c");
	assert_string_equal(name.vault.namespace, "n");
	assert_string_equal(name.vault.token_file, "/t");
	assert_null(key_name_parse("vault:http://127.0.0.1:8200/t/k", &name));
	assert_null(key_name_parse("vault:http://[::1]/t/k", &name));
	assert_null(key_name_parse("vault:http://localhost/t/k", &name));
}

static void mistakes_are_explained_and_secrets_not_quoted(void **state)
{
	static const char *const cases[][2] = {
		{ "key:", "an empty value" },
		{ "key: ''", "does not name a key" },
		{ "key: null", "does not name a key" },
		{ "key: on", "does not name a key" },
		{ "key: hunter2", "does not name a key" },
		{ "key: { file: /key }", "without a space" },
		{ "key: 'file:'", "nothing follows" },
		{ "key: file:hunter2AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=", "the key itself" },
		{ "key: \"exec:a\\nb\"", "one line" },
		{ "key: pkcs11:object=k?pin-value=hunter2", "pin-source" },
		{ "key: pkcs11:object=k;PIN- value=hunter2", "pin-source" },
		{ "key: vault:https://me:hunter2@v/t/k", "credentials" },
		{ "key: vault:https://v/t/k?token=hunter2", "unknown parameter" },
		{ "key: vault:https://v/t/k?token-file=s.hunter2hunter2hunter2hunter2", "looks like a token" },
		{ "key: vault:https://v/t/k?ca-file=/a&ca-file=/b", "repeated" },
		{ "key: vault:http://v/t/k", "https://" },
		{ "key: vault:http://127.example.net/t/k", "https://" },
		{ "key: vault:v/t/k", "https://" },
		{ "key: vault:https:///t/k", "host" },
		{ "key: vault:https://v:0/t/k", "port" },
		{ "key: vault:https://v/k", "mount" },
		{ "key: vault:https://v/t/../k", "mount" },
		{ "key: vault:https://v/v1/transit/keys/k", "/v1" },
		{ "key: vault:https://v/t/k", "vault_token_file is required" },
		{ "vault_token_file: hvs.hunter2hunter2hunter2hunter2", "looks like a token" },
		{ "vault_namespace: a b", "namespace" },
		{ "policies: { eu: 'file:/k' }", "needs encryption.key" },
		{ "previous_keys: ['file:/k']", "needs encryption.key" },
		{ "policies: { EU: 'file:/k' }", "policy name" },
		{ "policies: { eu: 'file:/k', eu: 'file:/l' }", "duplicate" },
		{ "policies: hunter2", "not a map" },
		{ "previous_keys: hunter2, hunter2", "not a list" },
		{ "check_every: 0", "100ms to 1h" },
	};
	char line[CONFIG_ERROR_TEXT_MAX];

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		if (load(cases[i][0]))
			fail_msg("accepted: %s", cases[i][0]);
		assert_int_equal(errors.count, 1);
		config_error_format(&errors.at[0], line, sizeof(line));
		if (!strstr(line, cases[i][1]) || strstr(line, "hunter2"))
			fail_msg("%s: %s", cases[i][0], line);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(encryption_is_off_by_default),
		cmocka_unit_test(all_settings_are_read),
		cmocka_unit_test(a_vault_name_has_parts),
		cmocka_unit_test(mistakes_are_explained_and_secrets_not_quoted),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
