/* See rejected_rules.h. */
#include "tools/cli/rejected_rules.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "client/view/consent.h"
#include "client/view/json.h"
#include "policy/consent/approval.h"
#include "policy/map/statement.h"
#include "tools/cli/errors.h"
#include "tools/cli/rules_diff.h"
#include "tools/cli/signing.h"

enum { FETCH_TIMEOUT_MS = 3000, ID_SIZE = 16 };

/* The digests of the rules that a map has. Its statement has none if it turns signatures off. */
struct content {
	uint8_t sections[RULES_SECTIONS][SHA256_SIZE];
	char id[2 * ID_SIZE + 1]; /* Covers all sections, in hexadecimal. */
	bool consistent;
};

static const struct rules_statement *statement_of(const struct cluster_map *map)
{
	return &map->signed_rules.seal->statement;
}

/* Hashes the map as if it were signed right after `verified`, so that equal rules get equal digests. */
static struct content content_of(const struct cluster_map *verified, const struct cluster_map *map)
{
	void *memory = calloc(1, cluster_map_size(&map_limits_default));
	struct content content = { .consistent = true };
	uint8_t digest[SHA256_SIZE];

	if (memory == NULL)
		abort();
	struct cluster_map *copy = cluster_map_init(memory, &map_limits_default);

	if (!cluster_map_copy(map, copy))
		abort();
	/* This always fails for an operator, from whom the access rights are withheld. Their digest is not. */
	if (!rules_restate(verified, copy, statement_of(verified)->sequence + 1, true) && !map->access.withheld)
		content.consistent = false;
	for (unsigned i = 0; i < RULES_SECTIONS; i++) {
		if (!rules_section_digest(copy, (enum rules_section)i, content.sections[i]) && i != RULES_ACCESS)
			content.consistent = false;
	}
	free(memory);
	sha256_of(bytes_of(content.sections, sizeof(content.sections)), digest);
	hex_encode(content.id, sizeof(content.id), bytes_of(digest, ID_SIZE));
	return content;
}

static bool follows_verified(const struct session *session, struct cluster_map *map)
{
	const struct rules_verifier as_node = { .check = signature_check };
	const struct rules_verifier as_caller = { .check = signature_check, .client = map->access.withheld };
	struct session candidate = *session;
	struct rules_verdict verdict;

	candidate.map = map;
	/* An operator's map lacks the access rights, so rules_verify() checks it as a client's, without approvals. */
	return statement_of(map)->sequence > statement_of(session->map)->sequence &&
	       signing_verify_map(&candidate, &verdict) && rules_verify(session->map, map, &as_caller, &verdict) &&
	       consent_verify(session->map, map, &as_node, &verdict) && content_of(session->map, map).consistent;
}

static struct cluster_map *fetch_from(const struct session *session, uint64_t node)
{
	void *memory = calloc(1, cluster_map_size(&map_limits_default));
	dom_call *call = client_admin(
		session->client, node, RULES_STATUS_VERB, bytes_text(RULES_STATUS_REJECTED), FETCH_TIMEOUT_MS);

	if (memory == NULL || call == NULL)
		abort();
	struct cluster_map *map = cluster_map_init(memory, &map_limits_default);
	const dom_bytes value = dom_call_wait(call) == DOM_OK ? dom_call_value(call, 0) : (dom_bytes){ 0 };
	const bool usable = cluster_map_decode(bytes_of(value.data, value.size), map) == STATUS_OK &&
			    follows_verified(session, map);

	dom_call_free(call);
	if (usable)
		return map;
	free(memory);
	return NULL;
}

struct cluster_map *rejected_rules_fetch(const struct session *session, const struct node_rules *nodes)
{
	struct cluster_map *newest = NULL;

	for (uint32_t i = 0; signed_rules_required(&session->map->signed_rules) && i < session->map->node_count; i++) {
		if (!signing_node_counts(session->map, i) || !nodes[i].answered ||
			nodes[i].agreement != RULES_NODE_REJECTS)
			continue;
		struct cluster_map *map = fetch_from(session, session->map->nodes[i].id);

		if (map != NULL && (newest == NULL || map->epoch > newest->epoch)) {
			free(newest);
			newest = map;
		} else {
			free(map);
		}
	}
	return newest;
}

static void print_origin(FILE *file, const struct cluster_map *rejected)
{
	const struct rules_statement *statement = statement_of(rejected);
	struct signer_identity signer;
	const char *name = rules_signer(rejected, signature_check, &signer) ? signer.name : "an unknown signer";

	if (statement->required)
		fprintf(file, "meta has applied sequence %llu, signed by %s, which nodes reject\n",
			(unsigned long long)statement->sequence, name);
	else
		fprintf(file,
			"%s turned signatures off in sequence %llu, which nodes reject\n"
			"meta's rules are UNSIGNED: any administrator or compromised node may have changed them\n",
			name, (unsigned long long)statement->sequence);
}

void rejected_rules_print(FILE *file, const struct cluster_map *verified, const struct cluster_map *rejected)
{
	const struct content before = content_of(verified, verified), after = content_of(verified, rejected);
	json_t *item = json_object();

	print_origin(file, rejected);
	for (unsigned i = 0; i < RULES_SECTIONS; i++) {
		if (memcmp(before.sections[i], after.sections[i], SHA256_SIZE) != 0)
			fprintf(file, "  it changes the %s\n", rules_section_name((enum rules_section)i));
	}
	if (strcmp(before.id, after.id) == 0)
		fprintf(file, "  the rules equal the verified ones\n");
	rules_diff_print(file, verified, rejected);
	widenings_set(item, verified, rejected);
	const json_t *widenings = json_object_get(item, "widens");

	for (size_t i = 0; i < json_array_size(widenings); i++)
		fprintf(file, "  %s\n", field_text(json_array_get(widenings, i), "text"));
	json_decref(item);
	fprintf(file, "the ID of these rules, for --confirm, is %s\n", after.id);
}

bool rejected_rules_adopt(struct session *session, const struct cluster_map *rejected)
{
	const char *given = session->invocation->confirm;

	if (given == NULL || strcmp(given, content_of(session->map, rejected).id) != 0)
		return false;
	if (!cluster_map_copy(rejected, session->map))
		abort();
	return true;
}

int rejected_rules_refuse(
	const struct session *session, const struct cluster_map *rejected, const char *failure, const char *command)
{
	const char *undo = statement_of(rejected)->required
				   ? "An unwanted change can be undone only after it has taken effect"
				   : "To undo an unwanted policy first, apply its old file; that ends with DOM-Q003";
	char fix[512];

	rejected_rules_print(stderr, session->map, rejected);
	(void)snprintf(fix, sizeof(fix), "review the changes above, and run `domctl %s --force --confirm %s`. %s",
		command, content_of(session->map, rejected).id, undo);
	return fail(session->invocation, "DOM-A001", failure, fix, "%s",
		session->invocation->confirm == NULL ? "this would adopt rules that the nodes reject"
						     : "--confirm does not match the rules that the nodes reject");
}
