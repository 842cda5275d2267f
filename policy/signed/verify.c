/* Checks a map's signature, its order and its signed content: V1 to V6. See verify.h. */
#include "policy/signed/verify.h"

#include <assert.h>
#include <string.h>

#include "base/text.h"
#include "policy/consent/approval.h"

static bool check_seal(const struct cluster_map *map, const struct rules_seal *seal, signature_check_fn *check,
	struct signer_identity *signer)
{
	const struct signature signature = rules_seal_signature(seal);
	uint8_t digest[SHA256_SIZE];
	struct rules_text text;
	rules_statement_digest(&seal->statement, digest);
	return check != NULL && check(&signature, rules_signed_text(map->cluster, digest, &text), signer);
}

bool rules_signer(const struct cluster_map *map, signature_check_fn *check, struct signer_identity *signer)
{
	return map->signed_rules.seal->statement.sequence != 0 &&
	       check_seal(map, map->signed_rules.seal, check, signer);
}

static bool lists_ca(const struct rules_authority *authority, const uint8_t key[SIGNER_KEY_SIZE])
{
	for (unsigned i = 0; i < authority->ca_count; i++)
		if (memcmp(authority->cas[i], key, SIGNER_KEY_SIZE) == 0)
			return true;
	return false;
}

static bool lists_signer(const struct rules_authority *authority, const char *name)
{
	uint8_t id[RULES_SIGNER_SIZE];
	rules_signer_id(bytes_text(name), id);
	for (unsigned i = 0; i < authority->signer_count; i++)
		if (memcmp(authority->signers[i], id, sizeof(id)) == 0)
			return true;
	return authority->signer_count == 0;
}

/* `authority` is NULL if no statement has been verified. */
static bool may_sign(const struct cluster_map *map, const struct rules_authority *authority,
	const struct rules_verifier *verifier, const struct signer_identity *signer)
{
	if (!signer->admin || strcmp(signer->cluster, map->name) != 0)
		return false;
	if (authority != NULL)
		return lists_ca(authority, signer->issuer_key) && lists_signer(authority, signer->name);
	return verifier->trusts_ca == NULL || verifier->trusts_ca(verifier->arg, signer->issuer_key);
}

bool rules_verify_text(const struct cluster_map *map, const struct signature *signature, struct bytes text,
	const struct rules_verifier *verifier)
{
	struct signer_identity signer;
	return verifier->check != NULL && verifier->check(signature, text, &signer) &&
	       may_sign(map, &map->signed_rules.seal->statement.authority, verifier, &signer) &&
	       (verifier->refuses_signer == NULL ||
		       verifier->refuses_signer(verifier->arg, signature, &signer) == NULL);
}

/* Follows the changes of authority that the caller has missed, as far as each was signed under the one before. */
static const struct rules_authority *current_authority(const struct rules_statement *known,
	const struct cluster_map *map, const struct rules_verifier *verifier, bool ignore_expiry)
{
	const struct signed_rules *rules = &map->signed_rules;
	/* While signatures are off, the admin CA can change without leaving a handover. */
	const struct rules_authority *authority = known->required ? &known->authority : NULL;
	uint64_t sequence = known->sequence;
	for (uint32_t i = 0; i < rules->handover_count; i++) {
		const struct rules_seal *handover = &rules->handovers[i];
		const struct signature signature = rules_seal_signature(handover);
		struct signer_identity signer;
		if (handover->statement.sequence <= sequence ||
			handover->statement.sequence >= rules->seal->statement.sequence ||
			!check_seal(map, handover, verifier->check, &signer) ||
			!may_sign(map, authority, verifier, &signer))
			continue;
		if (ignore_expiry)
			signer.expires_s = INT64_MAX;
		if (verifier->refuses_signer != NULL &&
			verifier->refuses_signer(verifier->arg, &signature, &signer) != NULL)
			continue;
		authority = &handover->statement.authority;
		sequence = handover->statement.sequence;
	}
	return authority;
}

/* V2: the signature is valid. V3: the last verified statement allows its signer; without one, cas.pem does. */
static bool verify_signature(const struct cluster_map *before, const struct cluster_map *after,
	const struct rules_verifier *verifier, struct rules_verdict *verdict)
{
	const struct rules_seal *known = before->signed_rules.seal, *seal = after->signed_rules.seal;
	const struct signature signature = rules_seal_signature(seal), verified = rules_seal_signature(known);
	uint8_t digest[SHA256_SIZE], known_digest[SHA256_SIZE];
	struct signer_identity signer;
	rules_statement_digest(&seal->statement, digest);
	rules_statement_digest(&known->statement, known_digest);
	if (memcmp(digest, known_digest, sizeof(digest)) == 0 && bytes_equal(signature.value, verified.value) &&
		bytes_equal(signature.certificate, verified.certificate) &&
		bytes_equal(signature.issuer, verified.issuer))
		return true;
	if (!check_seal(after, seal, verifier->check, &signer))
		return rules_reject(verdict, RULES_FORGED, RULES_REASON("the signature of the rules is invalid"));
	/* Old handovers have old signers. But an expired key must not be able to bring in an unknown CA. */
	const bool ca_is_known = lists_ca(&known->statement.authority, signer.issuer_key) ||
				 (verifier->trusts_ca != NULL && verifier->trusts_ca(verifier->arg, signer.issuer_key));
	const struct rules_authority *authority = current_authority(&known->statement, after, verifier, ca_is_known);
	if (!may_sign(after, authority, verifier, &signer))
		return rules_reject(verdict, RULES_SIGNER,
			RULES_REASON("the rules were signed by '", signer.name, "', who is not a cluster admin",
				authority == NULL ? " under an admin CA in cas.pem" : ""));
	const char *refusal =
		verifier->refuses_signer == NULL ? NULL : verifier->refuses_signer(verifier->arg, &signature, &signer);
	return refusal == NULL || rules_reject(verdict, RULES_SIGNER,
					  RULES_REASON("the rules were signed by '", signer.name, "', ", refusal));
}

/* V4: the sequence does not fall, and the history contains the last verified statement if it reaches that far. */
static bool verify_order(const struct rules_statement *known, const struct rules_statement *statement,
	const struct rules_verifier *verifier, struct rules_verdict *verdict)
{
	uint8_t known_digest[SHA256_SIZE], ancestor[SHA256_SIZE];
	if (statement->sequence < known->sequence)
		return rules_reject(
			verdict, RULES_ROLLBACK, RULES_REASON("the rules are older than the verified ones"));
	if (statement->sequence < verifier->sequence_min)
		return rules_reject(
			verdict, RULES_ROLLBACK, RULES_REASON("the rules are older than min_rules_sequence"));
	const uint64_t distance = statement->sequence - known->sequence;
	if (known->sequence == 0 || distance > statement->history_count)
		return true;
	rules_statement_digest(known, known_digest);
	if (distance == 0)
		rules_statement_digest(statement, ancestor);
	else
		memcpy(ancestor, statement->history[distance - 1], sizeof(ancestor));
	return memcmp(ancestor, known_digest, sizeof(ancestor)) == 0 ||
	       rules_reject(verdict, RULES_ROLLBACK, RULES_REASON("the rules do not descend from the verified ones"));
}

/* V5: each section's digest matches the map. Clients may not see all that the last two cover, and skip them. */
static bool verify_content(const struct cluster_map *map, bool client, struct rules_verdict *verdict)
{
	for (unsigned i = 0; i < (client ? RULES_VERSIONS : RULES_SECTIONS); i++) {
		uint8_t digest[SHA256_SIZE];
		if (!rules_section_digest(map, (enum rules_section)i, digest) ||
			memcmp(digest, map->signed_rules.seal->statement.sections[i], sizeof(digest)) != 0)
			return rules_reject(verdict, RULES_FORGED,
				RULES_REASON("the ", rules_section_name((enum rules_section)i),
					" differ from what was signed"));
	}
	return true;
}

/* V6: a move that has ended stays ended, with the same outcome. */
static bool verify_moves(
	const struct cluster_map *before, const struct cluster_map *after, struct rules_verdict *verdict)
{
	for (uint32_t i = 0; i < after->signed_rules.move_count; i++) {
		const struct rules_move *move = &after->signed_rules.moves[i];
		if (move->since > before->signed_rules.seal->statement.sequence)
			continue;
		const enum move_state seen = rules_move_state(before, move);
		if (seen != MOVE_PENDING && seen != rules_move_state(after, move))
			return rules_reject(verdict, RULES_ROLLBACK,
				RULES_REASON("a finished change of a binding was undone or replayed"));
	}
	return true;
}

/* Whether the keys of a binding that was settled at `policy` start from there in the next statement. */
static bool starts_from(const struct cluster_map *map, const struct map_binding *like, uint64_t policy)
{
	const struct signed_rules *rules = &map->signed_rules;
	uint32_t first = 0;
	for (uint32_t end = rules->move_count; first < end;) {
		const uint32_t middle = first + (end - first) / 2;
		const int order = map_binding_compare(&rules->moves[middle].binding, like);
		if (order == 0)
			return rules->moves[middle].from == policy;
		if (order < 0)
			first = middle + 1;
		else
			end = middle;
	}
	/* A prefix is unbound without a move if the one around it has the same policy. */
	const struct map_binding *binding =
		like->exact ? map_binding_by_hash(map, like->hash)
			    : map_binding_enclosing(map, bytes_of(like->prefix, like->prefix_size));
	return binding != NULL && binding->policy == policy;
}

/* V6: the next statement, which no longer lists a move, records the outcome that we saw. A binding that ended up absent
 * needs no check, since a binding can only tighten the one around it. */
static bool verify_outcomes(
	const struct cluster_map *before, const struct cluster_map *after, struct rules_verdict *verdict)
{
	if (after->signed_rules.seal->statement.sequence != before->signed_rules.seal->statement.sequence + 1)
		return true;
	for (uint32_t i = 0; i < before->signed_rules.move_count; i++) {
		const struct rules_move *move = &before->signed_rules.moves[i];
		if (rules_move_state(before, move) == MOVE_AT_DESTINATION && move->to > BOUND_TO_SUBJECTS &&
			!starts_from(after, &move->binding, move->to) &&
			rules_move_state(after, move) != MOVE_AT_DESTINATION)
			return rules_reject(verdict, RULES_ROLLBACK,
				RULES_REASON("a finished change of a binding was signed as failed"));
	}
	return true;
}

/* V1: after a signed map, or with min_rules_sequence, every map has a statement, so nobody can strip the signature. */
bool rules_verify(const struct cluster_map *before, const struct cluster_map *after,
	const struct rules_verifier *verifier, struct rules_verdict *verdict)
{
	const struct rules_statement *known = &before->signed_rules.seal->statement;
	const struct rules_statement *statement = &after->signed_rules.seal->statement;
	verdict->fault = RULES_OK;
	verdict->reason[0] = '\0';
	if (!statement->required && !known->required && verifier->sequence_min == 0)
		return true;
	if (statement->sequence == 0) /* V1 */
		return rules_reject(verdict, RULES_UNSIGNED, RULES_REASON("the rules are not signed"));
	if (before->epoch != 0 && memcmp(before->cluster, after->cluster, sizeof(after->cluster)) != 0)
		return rules_reject(verdict, RULES_FORGED, RULES_REASON("the map is of another cluster"));
	if (!verify_order(known, statement, verifier, verdict) || !verify_signature(before, after, verifier, verdict))
		return false;
	if (!statement->required)
		return consent_verify(before, after, verifier, verdict);
	const struct cluster_map *verified = known->required ? before : NULL;
	return verify_content(after, verifier->client, verdict) && rules_verify_layout(verified, after, verdict) &&
	       (verified == NULL ||
		       (verify_moves(verified, after, verdict) && verify_outcomes(verified, after, verdict))) &&
	       consent_verify(before, after, verifier, verdict);
}
