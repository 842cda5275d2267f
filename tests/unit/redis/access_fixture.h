/* An access table and a struct front_access for the tests of both front ends. Include it after cmocka.h. */
#ifndef DOMICILE_TESTS_UNIT_REDIS_ACCESS_FIXTURE_H
#define DOMICILE_TESTS_UNIT_REDIS_ACCESS_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "server/front_access.h"

#define SECRET	     "a-secret-of-some-length"
#define OTHER_SECRET "another-secret-of-some-length"

enum { FIXTURE_TABLE_SIZE = 4096 };

struct fixture_principal {
	const char *name, *secret; /* Without a secret there is no credential. */
	const char *prefix;	   /* Of its one grant. */
	uint8_t rights, roles;
	const char *own_prefix;
};

static struct fixture {
	struct access_table table;
	void *memory;
	bool hashing; /* Password checks answer BUSY. */
	bool logged;
	unsigned checks, refusals;
	const char *limited; /* The principal to which `tokens` applies. */
	int64_t tokens;
} fixture;

static inline void fixture_encode(const struct fixture_principal *given, struct packer *records)
{
	uint8_t grants[64], encoded[ACCESS_CREDENTIAL_MAX];
	struct packer grant_packer, credential_packer;
	struct credential credential = { .hash = { .iterations = 1 } };

	pack_init(&grant_packer, grants, sizeof(grants));
	pack_init(&credential_packer, encoded, sizeof(encoded));
	if (given->rights != 0)
		access_grant_encode((struct access_grant){ bytes_text(given->prefix), given->rights }, &grant_packer);
	if (given->secret != NULL) {
		sha256_of(bytes_text(given->secret), credential.hash.digest);
		snprintf(
			credential.prefix, sizeof(credential.prefix), "%s", given->own_prefix ? given->own_prefix : "");
		credential_encode(&credential, &credential_packer);
	}
	access_principal_encode(&(struct access_principal){ .name = bytes_text(given->name),
					.roles = given->roles,
					.credential = pack_result(&credential_packer),
					.grants = pack_result(&grant_packer) },
		records);
}

/* Replaces the table. `principals` is sorted by name and ends with a zeroed one. */
static inline void fixture_set(bool enabled, const struct fixture_principal *principals)
{
	uint8_t records[FIXTURE_TABLE_SIZE];
	struct packer packer;
	const char *why = NULL;

	pack_init(&packer, records, sizeof(records));
	fixture_encode(&(struct fixture_principal){ .name = "admin:root", .roles = ACCESS_ROLE_ADMIN }, &packer);
	for (; principals->name != NULL; principals++)
		fixture_encode(principals, &packer);
	const struct access_change change =
		access_change_to(&fixture.table, (struct access_settings){ .enabled = enabled }, pack_result(&packer));
	if (access_change_check(&fixture.table, &change, &why) != STATUS_OK)
		fail_msg("%s", why);
	access_change_apply(&fixture.table, &change, fixture.table.changed_epoch + 1);
}
#define FIXTURE_SET(enabled, ...) fixture_set(enabled, (const struct fixture_principal[]){ __VA_ARGS__, { 0 } })

static inline const struct access_table *fixture_table(void *arg)
{
	(void)arg;
	return &fixture.table;
}

static inline enum status fixture_check_secret(void *arg, const struct password_hash *hash, struct bytes secret)
{
	uint8_t digest[SHA256_SIZE];

	(void)arg;
	fixture.checks++;
	if (fixture.hashing)
		return STATUS_BUSY;
	sha256_of(secret, digest);
	return memcmp(digest, hash->digest, sizeof(digest)) == 0 ? STATUS_OK : STATUS_DENIED;
}

static inline uint64_t fixture_admit(void *arg, const struct rate_request *request)
{
	(void)arg;
	if (fixture.limited == NULL || strcmp(fixture.limited, request->principal) != 0)
		return 0;
	if (fixture.tokens <= 0 && !request->admitted)
		return 1500000000;
	fixture.tokens -= request->cost;
	return 0;
}

static inline bool fixture_is_logged(void *arg, struct bytes key)
{
	(void)arg;
	(void)key;
	return fixture.logged;
}

static inline void fixture_refused(void *arg, const struct front_refusal *refusal)
{
	(void)arg;
	assert_non_null(refusal->actor);
	fixture.refusals++;
}

/* Starts with an empty table. Free fixture.memory afterwards. */
static inline struct front_access fixture_begin(void)
{
	fixture = (struct fixture){ .memory = calloc(1, access_table_memory(FIXTURE_TABLE_SIZE)) };
	access_table_init(&fixture.table, fixture.memory, FIXTURE_TABLE_SIZE);
	return (struct front_access){ .table = fixture_table,
		.check_secret = fixture_check_secret,
		.admit = fixture_admit,
		.is_logged = fixture_is_logged,
		.refused = fixture_refused };
}

#endif
