/* domctl policy proposals, approve and withdraw. An operator signs only what domctl has computed itself, by applying
 * the proposal to rules that a node of the operator's own region has confirmed. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "policy/consent/approval.h"
#include "policy/consent/operator.h"
#include "replication/meta/meta_proposal.h"
#include "tools/admin/approvals.h"
#include "tools/admin/widenings.h"
#include "tools/cli/advice.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/cli/rejected_rules.h"
#include "tools/cli/signing.h"
#include "tools/pki/pki.h"
#include "wire/signature.h"
#include "wire/tls.h"

/* A proposal applied to a copy of the session's map. */
struct draft {
	struct proposal_outcome outcome;
	struct proposal_draft work;
	struct cluster_map *map;
};

static struct draft *draft_new(const struct cluster_map *map, const struct consent_record *proposal)
{
	struct draft *draft = calloc(1, sizeof(*draft));
	void *memory = calloc(1, cluster_map_size(&map_limits_default));

	if (draft == NULL || memory == NULL)
		abort();
	draft->map = cluster_map_init(memory, &map_limits_default);
	draft->outcome = meta_try_proposal(map, proposal, &draft->work, draft->map);
	return draft;
}

static void draft_free(struct draft *draft)
{
	free(draft->map);
	free(draft);
}

/* --- listing --- */

static void print_proposal(const json_t *item)
{
	const char *proposer = json_string_value(json_object_get(item, "proposer"));
	const char *detail = json_string_value(json_object_get(item, "detail"));

	printf("proposal %s by %s at %s: %s", field_text(item, "id"), proposer != NULL ? proposer : "an unknown signer",
		field_text(item, "proposed_at"), field_text(item, "state"));
	if (detail != NULL) {
		printf("\n  %s\n", detail);
		return;
	}
	printf(" for ");
	print_names(json_object_get(item, "waiting_for"));
	printf("\n");
	widenings_print(item);
}

#define UNCONFIRMED_FIX                                                                                                \
	"pass a node of your region to --endpoint and retry; if none can, review `domctl policy list` and pass "       \
	"--force"

/* A map with false rules could hide what a proposal widens, even if an administrator has signed it. */
static int check_answers(
	const struct session *session, const struct node_rules *nodes, const char *failure, const char *fix)
{
	const struct map_region *region = operator_region(session->map, &session->place);
	bool confirmed = false, contradicted = false;

	if (region == NULL)
		return fail(session->invocation, "DOM-O002", failure, "issue it with --place set to a region's place",
			"the certificate's place, '%s', is not a region of this cluster", session->place.text);
	for (uint32_t i = 0; i < session->map->node_count; i++) {
		if (!nodes[i].answered || !place_within(&session->map->nodes[i].place, session->place.text))
			continue;
		confirmed |= nodes[i].agreement == RULES_AGREE;
		contradicted |= nodes[i].agreement == RULES_NODE_AHEAD || nodes[i].agreement == RULES_NODE_DIFFERS;
	}
	if ((confirmed && !contradicted) || flag_given(session->invocation, "force"))
		return EXIT_OK;
	return fail(session->invocation, "DOM-O003", failure, fix, "%s node in %s %s the rules that domctl received",
		contradicted ? "a" : "no", region->name, contradicted ? "contradicts" : "confirms");
}

static int check_with_own_nodes(struct session *session, const char *failure, const char *fix)
{
	struct node_rules *nodes = signing_ask_nodes(session);
	const int code = check_answers(session, nodes, failure, fix);

	free(nodes);
	return code;
}

int run_policy_proposals(const struct invocation *invocation)
{
	struct consent_record record;
	struct session session;
	int code = session_open_with_map(&session, invocation, AS_READER);

	if (code != EXIT_OK)
		return code;
	json_t *items = json_array();

	for (struct consent_cursor cursor = { 0 }; consent_next(&session.map->consent, &cursor, &record);) {
		if (record.kind != CONSENT_PROPOSAL)
			continue;
		struct draft *draft = draft_new(session.map, &record);

		json_array_append_new(items, proposal_item(session.map, &record, &draft->outcome));
		draft_free(draft);
	}
	if (session.is_operator && json_array_size(items) > 0)
		code = check_with_own_nodes(&session, "the proposals cannot be reviewed", UNCONFIRMED_FIX);
	if (code == EXIT_OK && !output_machine(invocation, "ProposalList", session_cluster(&session), items, "id")) {
		for (size_t i = 0; i < json_array_size(items); i++)
			print_proposal(json_array_get(items, i));
		if (json_array_size(items) == 0)
			printf("no proposals\n");
	}
	json_decref(items);
	session_close(&session);
	return code;
}

/* --- approving and withdrawing --- */

static int parse_id(const struct invocation *invocation, struct proposal_id *id)
{
	size_t size = 0;

	if (hex_decode(id->bytes, sizeof(id->bytes), bytes_text(invocation->arguments[0]), &size) &&
		size == sizeof(id->bytes) && !proposal_id_equal(id, &(struct proposal_id){ 0 }))
		return EXIT_OK;
	return fail(invocation, "DOM-U003", "the proposal ID is not valid",
		"pass all 32 hexadecimal digits from `domctl policy proposals`", "got '%s'", invocation->arguments[0]);
}

static int sign(const struct session *session, struct consent_record *approval, struct signature_storage *storage)
{
	const char *certs = session->invocation->certs, *why = "";
	char certificate[PKI_PATH_MAX], key[PKI_PATH_MAX], cas[PKI_PATH_MAX];
	struct tls_context *context = NULL;
	struct approval_text text;

	(void)snprintf(certificate, sizeof(certificate), "%s/operator.crt", certs);
	(void)snprintf(key, sizeof(key), "%s/operator.key", certs);
	(void)snprintf(cas, sizeof(cas), "%s/cas.pem", certs);
	enum status status = tls_context_new(certificate, key, cas, &context, &why);

	if (status == STATUS_OK)
		status = signature_make(context, approval_signed_text(session->map->cluster, approval, &text), storage,
			&approval->signature, &why);
	tls_context_free(context);
	if (status == STATUS_OK)
		return EXIT_OK;
	return fail(session->invocation, "DOM-O002", "the approval cannot be signed",
		"check operator.crt and operator.key with `domctl cert verify`", "%s", why);
}

/* `id` is all zero for the rules as they are. */
static int send_approval(struct session *session, const struct cluster_map *approved, const struct proposal_id *id,
	struct change_answer *answer)
{
	static struct change change = { .kind = CHANGE_CONSENT, .consent.action = CONSENT_APPROVE };
	static struct signature_storage storage;

	change.consent.record = approval_of(session->map, approved, session->place.text);
	change.consent.record.proposal = *id;
	const int code = sign(session, &change.consent.record, &storage);

	return code == EXIT_OK ? session_change(session, &change, "nothing was approved", answer) : code;
}

static int check_approvable(const struct session *session, const json_t *item, const struct draft *draft)
{
	const struct map_region *region = operator_region(session->map, &session->place);

	if (draft->outcome.after == NULL)
		return fail(session->invocation, "DOM-P005", "nothing was approved",
			draft->outcome.obstacle == NULL ? NULL : "approve it again once that has changed",
			"the proposal is %s: %s", field_text(item, "state"), field_text(item, "detail"));
	if (widenings_find(session->map, draft->map, NULL, NULL) >> (region - session->map->regions) & 1)
		return EXIT_OK;
	return fail(session->invocation, "DOM-O002", "nothing was approved",
		"see `domctl policy proposals` for who must approve",
		"region %s owns nothing that this proposal widens", region->name);
}

static int report_approval(struct session *session, const json_t *item, const struct change_answer *answer)
{
	const json_t *missing = json_object_get(item, "waiting_for");
	const char *own = operator_region(session->map, &session->place)->name;
	char what[1024];
	struct text text;
	unsigned others = 0;

	text_init(&text, what, sizeof(what));
	for (size_t i = 0; i < json_array_size(missing); i++) {
		const char *name = json_string_value(json_array_get(missing, i));

		if (strcmp(name, own) == 0)
			continue;
		text_add(&text, others++ == 0 ? "approved; still waiting for " : ", ");
		text_add(&text, name);
	}
	if (session->invocation->output == OUTPUT_TABLE && !session->invocation->quiet)
		widenings_print(item);
	return session_report_change(session, others > 0 ? what : "approved and applied", answer);
}

/* Reports the approval, unless the caller asks for the answer in `unreported`. */
static int approve_proposal(struct session *session, const struct proposal_id *id, struct change_answer *unreported)
{
	struct consent_record proposal;
	struct change_answer answer;

	if (!consent_find_proposal(&session->map->consent, id, &proposal))
		return fail(session->invocation, "DOM-M001", "no such proposal",
			"it may have been applied or withdrawn; see `domctl policy proposals`", "got '%s'",
			session->invocation->arguments[0]);
	struct draft *draft = draft_new(session->map, &proposal);
	json_t *item = proposal_item(session->map, &proposal, &draft->outcome);
	int code = check_approvable(session, item, draft);

	if (code == EXIT_OK)
		code = send_approval(session, draft->map, id, &answer);
	if (code == EXIT_OK && unreported != NULL)
		*unreported = answer;
	else if (code == EXIT_OK)
		code = report_approval(session, item, &answer);
	json_decref(item);
	draft_free(draft);
	return code;
}

int approvals_give(struct session *session, const struct proposal_id *id, struct change_answer *answer)
{
	const struct invocation *invocation = session->invocation;
	char fix[2 * sizeof(struct shell_word) + 256], id_text[2 * sizeof(id->bytes) + 1];

	/* The commands that approve along the way have no --force. */
	hex_encode(id_text, sizeof(id_text), bytes_of(id->bytes, sizeof(id->bytes)));
	snprintf(fix, sizeof(fix),
		"retry once a node of that region can confirm them; if none can, its operator reviews `domctl policy "
		"list` "
		"and runs `domctl --endpoint %s --certs %s policy approve %s --force`",
		shell_word(invocation->endpoint).text, shell_word(invocation->certs).text, id_text);
	const int code = check_with_own_nodes(session, "nothing was approved", fix);

	return code == EXIT_OK ? approve_proposal(session, id, answer) : code;
}

json_t *approvals_describe(const struct cluster_map *map, const struct consent_record *proposal)
{
	struct draft *draft = draft_new(map, proposal);
	json_t *item = proposal_item(map, proposal, &draft->outcome);

	draft_free(draft);
	return item;
}

/* Meta takes an approval only of its own rules, which may be ones that the nodes reject. */
static int approve_current(struct session *session)
{
	struct node_rules *nodes = signing_ask_nodes(session);
	struct cluster_map *rejected = rejected_rules_fetch(session, nodes);
	const bool forced = flag_given(session->invocation, "force");
	const char *fix = rejected != NULL ? "to approve the rejected rules shown above, pass --force and --confirm ID"
					   : UNCONFIRMED_FIX;
	struct change_answer answer;

	if (rejected != NULL && !forced)
		rejected_rules_print(stderr, session->map, rejected);
	int code = check_answers(session, nodes, "nothing was approved", fix);

	if (code == EXIT_OK && rejected != NULL && forced && !rejected_rules_adopt(session, rejected))
		code = rejected_rules_refuse(session, rejected, "nothing was approved", "policy approve --current");
	free(rejected);
	free(nodes);
	if (code == EXIT_OK)
		code = send_approval(session, session->map, &(struct proposal_id){ 0 }, &answer);
	return code == EXIT_OK ? session_report_change(session, "approved the current rules", &answer) : code;
}

int run_policy_approve(const struct invocation *invocation)
{
	const bool current = flag_given(invocation, "current");
	struct proposal_id id = { 0 };
	struct session session;

	if (current == (invocation->argument_count == 1))
		return fail(invocation, "DOM-U003", "specify what to approve",
			"pass either an ID from `domctl policy proposals` or --current", NULL);
	int code = current ? EXIT_OK : parse_id(invocation, &id);

	if (code != EXIT_OK || (code = session_open_with_map(&session, invocation, AS_OPERATOR)) != EXIT_OK)
		return code;
	if (current)
		code = approve_current(&session);
	else if ((code = check_with_own_nodes(&session, "nothing was approved", UNCONFIRMED_FIX)) == EXIT_OK)
		code = approve_proposal(&session, &id, NULL);
	session_close(&session);
	return code;
}

int run_policy_withdraw(const struct invocation *invocation)
{
	static struct change change = { .kind = CHANGE_CONSENT, .consent.action = CONSENT_WITHDRAW };
	struct change_answer answer;
	struct session session;
	int code = parse_id(invocation, &change.consent.record.proposal);

	if (code != EXIT_OK || (code = session_open_with_map(&session, invocation, AS_ADMIN)) != EXIT_OK)
		return code;
	code = session_change(&session, &change, "the proposal was not withdrawn", &answer);
	if (code == EXIT_OK)
		code = session_report_change(&session, "policy withdraw", &answer);
	session_close(&session);
	return code;
}
