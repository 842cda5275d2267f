/* What a node lends its Redis and HTTP front ends for access control: the access table, password checks, rate limits
 * and the access log. server/daemon/front/front_services.c implements it. Event loop only.
 *
 * A front end checks each request against the table before it starts any work. It also names the principal on every
 * call, so the node that serves the call checks again with its own table. */
#ifndef DOMICILE_SERVER_FRONT_ACCESS_H
#define DOMICILE_SERVER_FRONT_ACCESS_H

#include "policy/access/credential.h"
#include "policy/access/evaluate.h"
#include "policy/access/rate_limit.h"
#include "policy/access/refusals.h"

struct front_refusal {
	const struct dom_actor *actor;
	struct bytes key;
	bool prefix, write;
	uint8_t missing; /* Rights, or ACCESS_NEEDS_ROLE without a key. 0: a residency rule refused it. */
};

/* A zeroed one stands for a cluster with an empty table. */
struct front_access {
	void *arg;
	const struct access_table *(*table)(void *arg); /* Valid until control returns to the event loop. */
	/* As password_check(). After BUSY, the node calls redis_resume_logins() and http_resume_logins(). */
	enum status (*check_secret)(void *arg, const struct password_hash *hash, struct bytes secret);
	/* Returns 0, or the nanoseconds after which the principal may try again. */
	uint64_t (*admit)(void *arg, const struct rate_request *request);
	bool (*is_logged)(void *arg, struct bytes key); /* Whether accesses to the key go to the access log. */
	void (*refused)(void *arg, const struct front_refusal *refusal);
};

static inline const struct access_table *front_table(const struct front_access *access)
{
	static const struct access_table empty;

	return access->table != NULL ? access->table(access->arg) : &empty;
}

static inline bool front_enforces(const struct front_access *access)
{
	return front_table(access)->settings.enabled;
}

/* OK; NOT_FOUND if the cluster has no secret for the principal; INVALID if it has one that nothing can match. */
static inline enum status front_credential(
	const struct front_access *access, const char *principal, struct credential *credential)
{
	const struct access_table *table = front_table(access);
	const struct access_entry *entry = access_table_find(table, bytes_text(principal));
	const struct bytes encoded =
		entry != NULL ? access_table_principal(table, entry).credential : bytes_of(NULL, 0);

	if (encoded.size == 0)
		return STATUS_NOT_FOUND;
	return credential_decode(encoded, credential) ? STATUS_OK : STATUS_INVALID;
}

/* Writes `kind` and `name`. False if no principal can have that name. */
static inline bool front_principal(const char *kind, struct bytes name, char principal[PRINCIPAL_TEXT_MAX])
{
	struct text text;

	if (name.size == 0 || strlen(kind) + name.size >= PRINCIPAL_TEXT_MAX || memchr(name.data, 0, name.size) != NULL)
		return false;
	text_init(&text, principal, PRINCIPAL_TEXT_MAX);
	text_add(&text, kind);
	text_add_bytes(&text, name);
	return true;
}

/* The rights on a subject. A grant on "cust/42/" counts for the subject "cust/42". */
static inline uint8_t front_subject_rights(const struct access_caller *caller, struct bytes name)
{
	uint8_t prefix[ACCESS_PREFIX_MAX];

	if (name.size == 0 || name.size >= sizeof(prefix))
		return access_rights(caller, name);
	memcpy(prefix, name.data, name.size);
	prefix[name.size] = '/';
	return access_rights(caller, bytes_of(prefix, name.size + 1));
}

static inline uint64_t front_admit(const struct front_access *access, const struct rate_request *request)
{
	return access->admit != NULL ? access->admit(access->arg, request) : 0;
}

static inline void front_refused(const struct front_access *access, const struct front_refusal *refusal)
{
	if (access->refused != NULL)
		access->refused(access->arg, refusal);
}

#endif
