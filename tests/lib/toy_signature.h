/* A signature scheme for the simulator and unit tests. A CA is one byte, and its key is that byte repeated. A
 * certificate is the holder's name. Anybody could sign as anybody, so a test's attacker just does not. */
#ifndef DOMICILE_TESTS_LIB_TOY_SIGNATURE_H
#define DOMICILE_TESTS_LIB_TOY_SIGNATURE_H

#include <string.h>

#include "policy/map/change.h"
#include "policy/map/statement.h"

struct toy_signer {
	uint8_t ca;
	const char *certificate; /* "NAME.admin.CLUSTER", "NAME.client.CLUSTER" or "NAME@PLACE.CLUSTER". */
	uint8_t value[SHA256_SIZE];
};

static inline void toy_hash(const struct signature *signature, struct bytes text, uint8_t value[SHA256_SIZE])
{
	struct sha256 sha256;
	sha256_init(&sha256);
	sha256_add(&sha256, signature->issuer);
	sha256_add(&sha256, signature->certificate);
	sha256_add(&sha256, text);
	sha256_end(&sha256, value);
}

/* The result borrows from the signer. */
static inline struct signature toy_sign(struct toy_signer *signer, struct bytes text)
{
	const struct signature signature = { .certificate = bytes_text(signer->certificate),
		.issuer = bytes_of(&signer->ca, 1),
		.value = bytes_of(signer->value, sizeof(signer->value)) };
	toy_hash(&signature, text, signer->value);
	return signature;
}

/* A signer called "expired" has a certificate that expired in 1970. */
static inline bool toy_check(const struct signature *signature, struct bytes text, struct signer_identity *signer)
{
	char name[sizeof(signer->name)] = "";
	uint8_t value[SHA256_SIZE];
	toy_hash(signature, text, value);
	if (signature->issuer.size != 1 || signature->certificate.size == 0 ||
		signature->certificate.size >= sizeof(name) ||
		!bytes_equal(signature->value, bytes_of(value, sizeof(value))))
		return false;
	memset(signer, 0, sizeof(*signer));
	memcpy(name, signature->certificate.data, signature->certificate.size);
	const char *cluster = strrchr(name, '.');
	if (cluster == NULL)
		return false;
	const char *place = strchr(name, '@');
	memcpy(signer->name, name, strcspn(name, place != NULL ? "@" : "."));
	if (place != NULL && place < cluster)
		memcpy(signer->place, place + 1, (size_t)(cluster - place - 1));
	memcpy(signer->cluster, cluster + 1, strlen(cluster + 1));
	memset(signer->issuer_key, *(const uint8_t *)signature->issuer.data, sizeof(signer->issuer_key));
	signer->admin = strstr(name, ".admin.") != NULL;
	signer->expires_s = strcmp(signer->name, "expired") == 0 ? 1 : INT64_MAX;
	return true;
}

/* Gives the change the signature of the statement in `draft`. */
static inline void toy_sign_change(struct toy_signer *signer, const struct cluster_map *draft, struct change *change)
{
	struct rules_text text;
	rules_statement_digest(&draft->signed_rules.seal->statement, change->signed_digest);
	change->signature = toy_sign(signer, rules_signed_text(draft->cluster, change->signed_digest, &text));
}

/* Signs `after`, an edited copy of `before`, without going through meta. */
static inline bool toy_seal(struct toy_signer *signer, const struct cluster_map *before, struct cluster_map *after)
{
	struct change change;
	if (!rules_restate(before, after, before->signed_rules.seal->statement.sequence + 1, true))
		return false;
	toy_sign_change(signer, after, &change);
	return rules_attach(before, after, &change.signature);
}

#endif
