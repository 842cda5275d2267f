/* See signing.h. */
#include "tools/cli/signing.h"

#include <openssl/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "replication/meta/meta_signed.h"
#include "tools/cli/errors.h"
#include "tools/cli/rejected_rules.h"
#include "tools/cli/wait.h"
#include "tools/pki/pki.h"
#include "wire/certificate.h"
#include "wire/signature.h"
#include "wire/tls.h"

enum { ASK_TIMEOUT_MS = 2000, RETRY_MS = 100 };

static void *must(void *memory)
{
	if (memory == NULL)
		abort();
	return memory;
}

/* --- the map that is built on -------------------------------------------------------------------------------- */

static bool trusts_ca(void *arg, const uint8_t key[SIGNER_KEY_SIZE])
{
	const struct session *session = arg;
	char path[PKI_PATH_MAX];
	(void)snprintf(path, sizeof(path), "%s/cas.pem", session->invocation->certs);
	return signature_ca_is_admins(path, session->map->name, key);
}

bool signing_verify_archived(const struct session *session, const struct cluster_map *map, uint64_t sequence_min,
	struct rules_verdict *verdict)
{
	static const struct map_limits no_room = { 0 };
	const struct rules_verifier verifier = { .check = signature_check,
		.arg = (void *)session,
		.trusts_ca = trusts_ca,
		.sequence_min = sequence_min,
		.client = map->access.withheld };
	struct cluster_map *nothing = cluster_map_init(must(calloc(1, cluster_map_size(&no_room))), &no_room);
	const bool valid = rules_verify(nothing, map, &verifier, verdict);
	free(nothing);
	return valid;
}

bool signing_verify_map(const struct session *session, struct rules_verdict *verdict)
{
	const struct rules_statement *statement = &session->map->signed_rules.seal->statement;
	uint8_t digest[SHA256_SIZE];

	if (!signing_verify_archived(session, session->map, 0, verdict))
		return false;
	if (!statement->required || !session->map->access.withheld)
		return true;
	/* The map was checked as a client's, without the section that covers `encrypted`. Approvers rely on it. */
	return (rules_section_digest(session->map, RULES_VERSIONS, digest) &&
		       memcmp(digest, statement->sections[RULES_VERSIONS], sizeof(digest)) == 0) ||
	       rules_reject(verdict, RULES_FORGED,
		       RULES_REASON("the ", rules_section_name(RULES_VERSIONS), " differ from what was signed"));
}

struct survey {
	const struct cluster_map *map;
	struct node_rules *nodes;
	bool *confirmed; /* For each move of the statement, whether a node has confirmed its failure. May be NULL. */
};

static void take_report(void *arg, uint32_t at, struct bytes answer, const char *why)
{
	const struct survey *survey = arg;
	const struct cluster_map *map = survey->map;
	struct rules_report report;
	if (!node_rules_take(&survey->nodes[at], map, answer, why, &report) || survey->confirmed == NULL ||
		!signing_node_counts(map, at))
		return;
	for (uint32_t move = 0; move < map->signed_rules.move_count; move++)
		if (!survey->confirmed[move] && rules_move_failed(map, move))
			survey->confirmed[move] = rules_report_confirms_failure(&report, map, &map->nodes[at], move);
}

static struct node_rules *ask_nodes(struct session *session, struct survey survey)
{
	survey.map = session->map;
	survey.nodes = must(calloc(MAP_NODES_MAX, sizeof(struct node_rules)));
	session_ask_each(session, RULES_STATUS_VERB, ASK_TIMEOUT_MS, take_report, &survey);
	return survey.nodes;
}

struct node_rules *signing_ask_nodes(struct session *session)
{
	return ask_nodes(session, (struct survey){ 0 });
}

bool signing_node_counts(const struct cluster_map *map, uint32_t position)
{
	return map->nodes[position].state != NODE_GONE && !map_node_fenced(map, map->nodes[position].id);
}

static bool is_forced(const struct change *change)
{
	return change->kind == CHANGE_SIGNING && change->signing.sequence != 0;
}

/* Rules that nodes reject, and that --confirm does not name. */
struct unadopted {
	struct cluster_map *map; /* NULL if there are none. */
	bool all_reject;	 /* No node is about to verify them, so waiting is of no use. */
};

static void take_rejected_map(struct session *session, const struct node_rules *nodes, struct unadopted *unadopted)
{
	const struct cluster_map *map = session->map;
	struct cluster_map *rejected = rejected_rules_fetch(session, nodes);

	if (rejected == NULL || rejected_rules_adopt(session, rejected)) {
		free(rejected);
		return;
	}
	*unadopted = (struct unadopted){ .map = rejected, .all_reject = true };
	for (uint32_t i = 0; i < map->node_count; i++)
		if (signing_node_counts(map, i) && (!nodes[i].answered || nodes[i].agreement != RULES_NODE_REJECTS))
			unadopted->all_reject = false;
}

/* The node that usually answers may be stuck on old rules. The new map is verified like any other. If every node is
 * stuck, a forced signature is for the map that they reject, provided that --confirm names it. */
static int refresh_from_newest(struct session *session, bool forced, struct unadopted *unadopted)
{
	const struct cluster_map *map = session->map;
	struct node_rules *nodes = signing_ask_nodes(session);
	uint64_t newest = 0, sequence = map->signed_rules.seal->statement.sequence;
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (signing_node_counts(map, i) && nodes[i].sequence > sequence) {
			sequence = nodes[i].sequence;
			newest = map->nodes[i].id;
		}
	}
	if (newest == 0 && forced)
		take_rejected_map(session, nodes, unadopted);
	free(nodes);
	if (newest == 0)
		return EXIT_OK;
	dom_call *call = must(client_map_of(session->client, newest, ASK_TIMEOUT_MS));
	bool decoded = true;
	if (dom_call_wait(call) == DOM_OK) {
		const dom_bytes bytes = dom_call_value(call, 0);
		decoded = cluster_map_decode(bytes_of(bytes.data, bytes.size), session->map) == STATUS_OK;
	}
	dom_call_free(call);
	return decoded ? EXIT_OK : session_refresh(session);
}

/* One try to sign and send a change. */
struct attempt {
	struct session *session;
	const struct change *change;
	const char *code, *fix; /* Of the failure to print if no later attempt succeeds. */
	char reason[PLACE_TEXT_MAX + 512];
	uint32_t unconfirmed; /* Nodes that did not answer or do not count. */
	bool warned;	      /* Failed moves have been reported. */
};

static bool give_up(struct attempt *attempt, const char *code, const char *fix, const char *reason)
{
	attempt->code = code;
	attempt->fix = fix;
	(void)snprintf(attempt->reason, sizeof(attempt->reason), "%s", reason);
	return false;
}

static void describe_failure(const struct cluster_map *map, uint32_t move, char *text, size_t size)
{
	const struct rules_move *listed = &map->signed_rules.moves[move];
	const struct policy *destination = map_policy_find(map, listed->to);
	char prefix[128];
	text_escape(prefix, sizeof(prefix), bytes_of(listed->binding.prefix, listed->binding.prefix_size));
	(void)snprintf(text, size, "the move of %s%s%s to policy '%s'", listed->binding.exact ? "a key" : "'", prefix,
		listed->binding.exact ? "" : "'", destination != NULL ? destination->name : "");
}

/* The node that served the map may have left out every node that saw a move succeed. */
static bool failures_confirmed(struct attempt *attempt, const bool *confirmed)
{
	const struct cluster_map *map = attempt->session->map;
	for (uint32_t move = 0; move < map->signed_rules.move_count; move++) {
		char failure[256], reason[sizeof(attempt->reason)];
		if (confirmed[move] || !rules_move_failed(map, move))
			continue;
		describe_failure(map, move, failure, sizeof(failure));
		(void)snprintf(reason, sizeof(reason),
			"%s is shown as failed, but no node in that policy's places confirms it", failure);
		return give_up(attempt, "DOM-V002",
			"pass a node in those places to --endpoint; if they are all lost, review the bindings and run "
			"`domctl rules sign --force`",
			reason);
	}
	return true;
}

static void warn_of_failures(const struct cluster_map *map)
{
	for (uint32_t move = 0; move < map->signed_rules.move_count; move++) {
		char failure[256];
		if (!rules_move_failed(map, move))
			continue;
		describe_failure(map, move, failure, sizeof(failure));
		(void)fprintf(stderr, "warning: the signature records that %s did not complete\n", failure);
	}
}

/* A valid signature does not show that a map is current, nor how its moves ended. The nodes know. */
static bool nodes_agree(struct attempt *attempt)
{
	const struct cluster_map *map = attempt->session->map;
	bool *confirmed = must(calloc(map->signed_rules.move_count + 1, sizeof(*confirmed)));
	struct node_rules *nodes = ask_nodes(attempt->session, (struct survey){ .confirmed = confirmed });
	bool agree = true;
	attempt->unconfirmed = 0;
	for (uint32_t i = 0; agree && i < map->node_count; i++) {
		const struct node_rules *node = &nodes[i];
		char reason[sizeof(attempt->reason)];
		if (!node->answered || !signing_node_counts(map, i)) {
			attempt->unconfirmed++;
			continue;
		}
		if (node->agreement == RULES_AGREE || node->agreement == RULES_NODE_BEHIND)
			continue;
		(void)snprintf(reason, sizeof(reason), "node %s %s%s", map->nodes[i].place.text,
			node->agreement == RULES_NODE_REJECTS ? "rejects the map: "
			: node->agreement == RULES_NODE_AHEAD ? "has newer rules than the map that domctl received"
							      : "has other rules than the map that domctl received",
			node->agreement == RULES_NODE_REJECTS ? node->detail : "");
		agree = give_up(attempt, "DOM-V002",
			"see `domctl rules status`; stop a node that you distrust, or review the rules and run `domctl "
			"rules sign --force`",
			reason);
	}
	agree = agree && failures_confirmed(attempt, confirmed);
	free(confirmed);
	free(nodes);
	return agree;
}

/* --- signing ------------------------------------------------------------------------------------------------- */

static void pin(const uint8_t *der, uint32_t size, uint8_t key[SIGNER_KEY_SIZE])
{
	const unsigned char *at = der;
	X509 *ca = size == 0 ? NULL : d2i_X509(NULL, &at, size);
	if (ca == NULL || certificate_spki_sha256(ca, key) != STATUS_OK)
		memset(key, 0, SIGNER_KEY_SIZE); /* The leader has already refused such a CA. */
	X509_free(ca);
}

/* Does to a copy of the change what the leader and meta will do. *needed is false if it leaves the rules as they are.
 */
static bool compute_digest(struct attempt *attempt, uint8_t digest[SHA256_SIZE], bool *needed)
{
	const struct cluster_map *map = attempt->session->map;
	struct change *local = must(malloc(sizeof(*local)));
	struct policy *policies = must(calloc(attempt->change->policy_count + 1, sizeof(*policies)));
	struct cluster_map *draft =
		cluster_map_init(must(calloc(1, cluster_map_size(&map_limits_default))), &map_limits_default);
	struct meta_result result;
	*local = *attempt->change;
	if (local->policy_count > 0)
		local->policies = memcpy(policies, local->policies, local->policy_count * sizeof(*policies));
	local->epoch = local->plan = 0; /* Meta checks these against its own map. */
	if (local->kind == CHANGE_REGION_ADD)
		pin(local->region.ca_der, local->region.ca_size, local->region.spki_sha256);
	if (local->kind == CHANGE_AUTHORITY && local->rotation.step == AUTHORITY_START)
		pin(local->rotation.authority.ca_der, local->rotation.authority.ca_size,
			local->rotation.authority.spki_sha256);
	*needed = meta_prepare(map, local, &result) && meta_draft_signed(map, local, draft, &result);
	local->reserved_id = *needed ? meta_reserve_id(map, draft) : 0;
	if (local->reserved_id != 0)
		*needed = meta_draft_signed(map, local, draft, &result);
	rules_statement_digest(&draft->signed_rules.seal->statement, digest);
	free(draft);
	free(policies);
	free(local);
	return result.status == STATUS_OK || give_up(attempt, "DOM-P005", "run the command again", result.flaw.reason);
}

bool signing_sign_text(const struct session *session, struct bytes text, struct signature_storage *storage,
	struct signature *signature, const char **why)
{
	const char *certs = session->invocation->certs;
	char certificate[PKI_PATH_MAX], key[PKI_PATH_MAX], cas[PKI_PATH_MAX];
	struct tls_context *context = NULL;
	(void)snprintf(certificate, sizeof(certificate), "%s/admin.crt", certs);
	(void)snprintf(key, sizeof(key), "%s/admin.key", certs);
	(void)snprintf(cas, sizeof(cas), "%s/cas.pem", certs);
	enum status status = tls_context_new(certificate, key, cas, &context, why);
	if (status == STATUS_OK)
		status = signature_make(context, text, storage, signature, why);
	tls_context_free(context);
	return status == STATUS_OK;
}

static bool sign(struct attempt *attempt, struct change *change, struct signature_storage *storage)
{
	const char *why = "";
	struct rules_text text;
	return signing_sign_text(attempt->session,
		       rules_signed_text(attempt->session->map->cluster, change->signed_digest, &text), storage,
		       &change->signature, &why) ||
	       give_up(attempt, "DOM-V003", "use a cluster admin's admin.crt and admin.key, with their CA in cas.pem",
		       why);
}

/* NULL if nothing was sent; attempt->code then says why. */
static dom_call *send_signed(struct attempt *attempt)
{
	struct session *session = attempt->session;
	const bool forced = is_forced(attempt->change);
	struct signature_storage storage;
	struct rules_verdict verdict;
	bool needed = false;
	if (!signing_verify_map(session, &verdict)) {
		give_up(attempt, "DOM-V001",
			"check that cas.pem has the admin CA that signed last, or pass a node that you trust to "
			"--endpoint",
			verdict.reason);
		return NULL;
	}
	struct change *change = must(malloc(sizeof(*change)));
	dom_call *call = NULL;
	*change = *attempt->change;
	if ((forced || nodes_agree(attempt)) && compute_digest(attempt, change->signed_digest, &needed) &&
		(!needed || sign(attempt, change, &storage)))
		call = must(client_change(session->client, change, session->invocation->timeout_ms));
	if (call != NULL && needed && !attempt->warned) {
		attempt->warned = true;
		warn_of_failures(session->map);
	}
	free(change);
	return call;
}

static bool has_text(dom_call *call, const char *text)
{
	return dom_call_wait(call) != DOM_OK && strstr(dom_call_message(call), text) != NULL;
}

dom_call *signing_send_change(struct session *session, const struct change *change, int *code)
{
	const struct invocation *invocation = session->invocation;
	struct attempt attempt = { .session = session, .change = change };
	dom_call *call = must(client_change(session->client, change, invocation->timeout_ms));
	struct wait wait = wait_begin(invocation, invocation->timeout_ms, RETRY_MS);
	struct unadopted unadopted = { 0 };
	*code = EXIT_OK;
	/* The map may lag behind meta's, and another administrator may get there first. */
	for (bool first = true; call == NULL || has_text(call, META_UNSIGNED) || has_text(call, META_SIGNED_TOO_EARLY);
		first = false) {
		if (!first && !wait_for(&wait, "the current rules, to sign the change"))
			break;
		free(unadopted.map);
		unadopted = (struct unadopted){ 0 };
		*code = session_refresh(session);
		if (*code == EXIT_OK && !first)
			*code = refresh_from_newest(session, is_forced(change), &unadopted);
		if (unadopted.all_reject)
			break;
		if (*code == EXIT_OK && !meta_may_need_signature(session->map, change))
			continue;
		if (call != NULL)
			dom_call_free(call);
		if (*code != EXIT_OK)
			return NULL;
		wait_end(&wait); /* Signing may ask for a passphrase. */
		call = send_signed(&attempt);
		if (call == NULL && strcmp(attempt.code, "DOM-V003") == 0)
			break;
	}
	wait_end(&wait);
	if (unadopted.map != NULL && call != NULL && has_text(call, META_SIGNED_TOO_EARLY)) {
		*code = rejected_rules_refuse(session, unadopted.map, "the rules were not signed", "rules sign");
		dom_call_free(call);
		call = NULL;
	} else if (call == NULL) {
		*code = fail(invocation, attempt.code, "the change was not signed", attempt.fix, "%s", attempt.reason);
	} else if (attempt.unconfirmed > 0 && !invocation->quiet) {
		(void)fprintf(stderr, "warning: %u unreachable or fenced node(s) did not confirm the previous rules\n",
			attempt.unconfirmed);
	}
	free(unadopted.map);
	return call;
}
