/* domctl audit access: who read, wrote or was refused a key, according to the verified access logs of all nodes. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "policy/map/inventory.h"
#include "policy/map/principal.h"
#include "policy/map/subject.h"
#include "tools/audit/access_query.h"
#include "tools/audit/cmd_audit.h"
#include "tools/cli/errors.h"
#include "tools/cli/form.h"
#include "tools/cli/output.h"

enum { LIMIT_DEFAULT = 1000 };

struct sources {
	uint32_t count;
	struct log_source at[AUDITED_MAX];
};

static int parse_filter(const struct invocation *invocation, struct access_query *query)
{
	static char principal[PRINCIPAL_TEXT_MAX], person[PRINCIPAL_TEXT_MAX];
	struct access_filter *filter = &query->filter;
	const char *name = flag_text(invocation, "principal");
	const char *only = flag_text(invocation, "only");
	const char *why;

	if (name != NULL && !principal_parse(name, PRINCIPAL_CLIENT, principal, &why))
		return fail(invocation, "DOM-U003", "invalid principal", why, "--principal %s%s", name,
			strchr(name, ':') == NULL ? "; a person is user:NAME" : "");
	if (name != NULL && principal_kind_of(bytes_text(principal), NULL) == PRINCIPAL_GROUP)
		return fail(invocation, "DOM-U003", "the log cannot be searched by group",
			"name a person, as user:NAME", "--principal %s", name);
	filter->principal = name != NULL ? principal : NULL;
	if (name != NULL && strchr(name, ':') == NULL && principal_encode(PRINCIPAL_USER, bytes_text(name), person))
		filter->person = person;
	if (only != NULL)
		filter->only = strcmp(only, "reads") == 0    ? CLASS_READS
			       : strcmp(only, "writes") == 0 ? CLASS_WRITES
							     : CLASS_REFUSALS;
	query->key = invocation->argument_count > 0 ? invocation->arguments[0] : NULL;
	query->subject = flag_text(invocation, "subject");
	query->policy = flag_text(invocation, "policy");
	query->limit = flag_number(invocation, "limit", LIMIT_DEFAULT);
	filter->until_us = UINT64_MAX;
	int code = audit_parse_time(invocation, "since", query->now_us, &filter->since_us);
	if (code == EXIT_OK)
		code = audit_parse_time(invocation, "until", query->now_us, &filter->until_us);
	if (code == EXIT_OK && filter->since_us > filter->until_us)
		return fail(invocation, "DOM-U003", "the time range is empty", "give a --since that is before --until",
			"--since %s is after --until %s", flag_text(invocation, "since"),
			flag_text(invocation, "until"));
	if (code == EXIT_OK && audit_time_is_future(filter->since_us, query->now_us))
		fprintf(stderr,
			"warning: --since %s is in the future, so an empty result does not rule out any access\n",
			flag_text(invocation, "since"));
	return code;
}

/* The policies that can hold the key, and those that a binding change which the map remembers has moved it from. */
static void scope_to_key(const struct cluster_map *map, struct bytes key, struct access_filter *filter)
{
	const struct map_binding *binding = map_binding_of(map, key);

	filter->scope_count = 0;
	if (binding == NULL)
		return;
	if (binding->subject == SUBJECT_NONE)
		access_filter_add_to_scope(filter, binding->policy, UINT64_MAX);
	for (unsigned i = 0; binding->subject != SUBJECT_NONE && i < binding->among_count; i++)
		access_filter_add_to_scope(filter, binding->among[i], UINT64_MAX);
	for (const struct map_operation *at = map->operations; at < map->operations + map->operation_count; at++) {
		if (at->kind != OPERATION_BINDING || at->state == OPERATION_FAILED || at->keys == 0 ||
			!map_operation_has(map, at, key))
			continue;
		for (unsigned i = 0; i < at->source_count; i++)
			access_filter_add_to_scope(
				filter, at->sources[i], at->state == OPERATION_DONE ? at->ended_us : UINT64_MAX);
	}
}

/* Hashes and policy IDs differ between clusters, so this is done for each. A name that is no subject in an ancestor's
 * map matches no record there. */
static int resolve_key(struct access_query *query, const char *text, bool is_subject, struct access_filter *filter)
{
	const struct cluster_map *map = query->map;
	struct owned_bytes key = { 0 };
	struct subject subject;
	int code = argument_key(query->session->invocation, text, &key);

	if (code != EXIT_OK)
		return code;
	scope_to_key(map, owned(&key), filter);
	if (!is_subject) {
		filter->by_key = true;
		filter->key = hash_keyed(owned(&key), map->hash_secret).low;
	} else if (subject_of_key(map, owned(&key), &subject) == SUBJECT_KEY_USER) {
		filter->by_subject = true;
		filter->subject = subject.hash.low;
		earlier_bindings_find(map, subject.binding, owned(&key), &filter->earlier);
	} else if (query->ancestor != NULL) {
		filter->subject = UINT64_MAX; /* Only by chance is it a hash. */
		filter->earlier.count = 0;
		access_query_note_gap(query, "restored", "the name was no subject in that cluster; search for its keys",
			0, query->ancestor->restored_us);
	} else {
		code = fail(query->session->invocation, "DOM-U003", "--subject does not name a subject",
			"give a name under a subject binding (`domctl binding list`), or pass the key as an argument",
			"--subject %s", text);
	}
	free(key.data);
	return code;
}

static int resolve_filter(struct access_query *query)
{
	const char *name = query->policy;
	struct access_filter *filter = &query->filter;
	int code = EXIT_OK;

	if (query->subject != NULL)
		code = resolve_key(query, query->subject, true, filter);
	if (code == EXIT_OK && query->key != NULL)
		code = resolve_key(query, query->key, false, filter);
	if (code != EXIT_OK || name == NULL)
		return code;
	const struct policy *policy =
		query->ancestor == NULL ? session_policy(query->session, name) : map_policy_by_name(query->map, name);
	if (policy == NULL && query->ancestor == NULL)
		return EXIT_NOT_FOUND;
	filter->policy = policy != NULL ? policy->id : UINT64_MAX;
	filter->scope_count = 0;
	access_filter_add_to_scope(filter, filter->policy, UINT64_MAX);
	return EXIT_OK;
}

static void list_sources(const struct cluster_map *map, struct sources *sources)
{
	sources->count = 0;
	for (uint32_t i = 0; i < map->node_count; i++) {
		const struct map_node *node = &map->nodes[i];

		sources->at[sources->count++] = (struct log_source){
			.node = node->id, .incarnation = node->incarnation, .place = &node->place
		};
	}
	for (uint32_t i = 0; i < map->former_count; i++) {
		const struct map_former *former = &map->formers[i];

		sources->at[sources->count++] = (struct log_source){ .node = former->id,
			.incarnation = former->incarnation,
			.place = &former->place,
			.gone_us = former->gone_us };
	}
}

static int assign_copies(const struct invocation *invocation, struct sources *sources)
{
	for (int at = flag_next(invocation, "copy", -1); at >= 0; at = flag_next(invocation, "copy", at)) {
		const char *directory = invocation->given[at].value;
		uint64_t incarnation;
		uint32_t i = 0;
		const int code = source_identify(invocation, directory, &incarnation);

		if (code != EXIT_OK)
			return code;
		while (i < sources->count && sources->at[i].incarnation != incarnation)
			i++;
		if (i == sources->count)
			return fail(invocation, "DOM-D003", "--copy is not from a node of this cluster",
				"pass the data directory of a node that `domctl audit heads` lists", "%s", directory);
		sources->at[i].has_encrypted_copy = source_is_encrypted(directory);
		sources->at[i].directory = sources->at[i].has_encrypted_copy ? NULL : directory;
	}
	return EXIT_OK;
}

/* The heads are fetched before the logs, so each log reaches at least as far as its head. */
static int fetch_heads(struct session *session, struct sources *sources)
{
	dom_call *call = audit_ask_voter(session, "accesslog.heads", bytes_of(NULL, 0));
	struct unpacker unpacker;
	struct ledger_head head;
	int code = EXIT_OK;

	if (call == NULL)
		abort();
	if (dom_call_wait(call) != DOM_OK) {
		code = fail_call(session->invocation, dom_call_status(call), dom_call_message(call),
			"cannot fetch the heads of the access logs");
		dom_call_free(call);
		return code;
	}
	const dom_bytes answer = dom_call_value(call, 0);
	unpack_init(&unpacker, bytes_of(answer.data, answer.size));
	while (!unpacker.bad && unpacker.at < unpacker.size) {
		const uint64_t node = unpack_u64(&unpacker);

		ledger_head_decode(&unpacker, &head);
		for (uint32_t i = 0; i < sources->count; i++)
			if (sources->at[i].node == node)
				sources->at[i].head = head;
	}
	if (unpacker.bad)
		code = fail(session->invocation, "DOM-X001", "cannot decode the heads of the access logs",
			"use a domctl version that matches the cluster", NULL);
	dom_call_free(call);
	return code;
}

static void print_section(const char *title, const json_t *items, const struct column *columns)
{
	if (json_array_size(items) == 0)
		return;
	fprintf(stderr, "\n%s\n", title);
	output_table(stderr, items, columns, false);
}

static void print_tables(const struct invocation *invocation, const struct access_query *query, const json_t *records)
{
	static const struct column record_columns[] = { { .title = "TIME", .field = "time" },
		{ .title = "PRINCIPAL", .field = "principal" }, { .title = "ACTION", .field = "action" },
		{ .title = "OUTCOME", .field = "outcome" }, { .title = "PLACE", .field = "place" },
		{ .title = "ADDRESS", .field = "address" }, { .title = "KEY HASH", .field = "key_hash" },
		{ .title = "POLICY", .field = "policy", .wide = true },
		{ .title = "NODE", .field = "node", .wide = true },
		{ .title = "SIGNED", .field = "signed", .wide = true },
		{ .title = "ANCESTOR", .field = "ancestor", .wide = true },
		{ .title = "PROXY", .field = "proxy", .wide = true }, { 0 } };
	static const struct column gap_columns[] = { { .title = "NODE", .field = "node" },
		{ .title = "POLICY", .field = "policy" }, { .title = "REASON", .field = "reason" },
		{ .title = "FROM", .field = "from" }, { .title = "UNTIL", .field = "until" },
		{ .title = "WHAT", .field = "what" }, { 0 } };
	static const struct column finding_columns[] = { { .title = "NODE", .field = "node" },
		{ .title = "POLICY", .field = "policy" }, { .title = "FINDING", .field = "finding" },
		{ .title = "WHAT", .field = "what" }, { 0 } };

	output_table(stdout, records, record_columns, invocation->output == OUTPUT_WIDE);
	fflush(stdout);
	if (query->expired_until_us != 0) {
		json_t *until = json_time_us(query->expired_until_us);

		fprintf(stderr, "\nThe kept records begin after %s; older ones have passed the policy's `keep`.\n",
			json_string_value(until));
		json_decref(until);
	}
	print_section("Records may be missing:", query->gaps, gap_columns);
	print_section("Verification failed:", query->findings, finding_columns);
}

/* The place of the first node whose log could not be read, or NULL. */
static const char *first_unreachable(const json_t *gaps)
{
	for (size_t i = 0; i < json_array_size(gaps); i++) {
		const json_t *gap = json_array_get(gaps, i);

		if (strcmp(field_text(gap, "reason"), "unreachable") == 0 &&
			json_is_null(json_object_get(gap, "ancestor")))
			return json_string_value(json_object_get(gap, "node"));
	}
	return NULL;
}

static int verdict(const struct invocation *invocation, const struct access_query *query)
{
	const size_t findings = json_array_size(query->findings);
	const size_t gaps = json_array_size(query->gaps);
	const char *unreachable = first_unreachable(query->gaps);

	if (findings > 0)
		return fail(invocation, "DOM-A040", "an access log failed verification",
			"keep the node's data directory; `domctl help DOM-A040` explains each finding", "%zu finding%s",
			findings, findings == 1 ? "" : "s");
	if (gaps > 0)
		return fail(invocation, "DOM-A041", "the answer may be incomplete",
			"`domctl help DOM-A041` explains each reason", "the logs have %zu gap%s in this time range%s%s",
			gaps, gaps == 1 ? "" : "s", unreachable != NULL ? "; cannot read the log of node " : "",
			unreachable != NULL ? unreachable : "");
	if (query->matched > query->limit)
		return fail(invocation, "DOM-A041", "the answer is incomplete", "raise --limit or narrow the search",
			"%" PRIu64 " records match, and the newest %zu are shown", query->matched, query->limit);
	return EXIT_OK;
}

static int report(const struct invocation *invocation, struct access_query *query)
{
	json_t *records = access_query_take_records(query);
	json_t *items = json_array();
	json_t *item = json_object();
	const bool verified = json_array_size(query->findings) == 0;

	set(item, "verified", json_boolean(verified));
	set(item, "complete",
		json_boolean(verified && json_array_size(query->gaps) == 0 && query->matched <= query->limit));
	set(item, "matched", json_integer((json_int_t)query->matched));
	set(item, "records", records);
	set(item, "gaps", json_incref(query->gaps));
	set(item, "findings", json_incref(query->findings));
	set(item, "logs", json_incref(query->logs));
	json_array_append_new(items, item);
	if (invocation->output == OUTPUT_NAME || invocation->quiet)
		(void)output_machine(invocation, "AccessLog", session_cluster(query->session), records, "principal");
	else if (!output_machine(invocation, "AccessLog", session_cluster(query->session), items, "matched"))
		print_tables(invocation, query, records);
	json_decref(items);
	return verdict(invocation, query);
}

static bool any_policy_logs(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->policy_count; i++)
		if (map->policies[i].access_log_keep_s > 0)
			return true;
	return false;
}

static void note_holes(struct access_query *query)
{
	access_query_widen_scope(query);
	access_query_note_gap(
		query, "decommissioned", "meta forgets older removed nodes", 0, audit_forgotten_us(query->map));
	access_query_note_unlogged(query);
	access_query_note_earlier(query);
}

static void search_nodes(struct access_query *query, struct sources *sources)
{
	struct archive archive = { .session = query->session, .cluster = query->map->cluster };
	bool any_unread = false;

	for (uint32_t i = 0; i < sources->count; i++) {
		access_query_search(query, &sources->at[i]);
		any_unread |= sources->at[i].unread;
		if (i < query->map->node_count)
			archive.silent[i] = sources->at[i].unread;
	}
	if (any_unread)
		archive_load(&archive);
	for (uint32_t i = 0; i < sources->count; i++)
		if (sources->at[i].unread)
			access_query_search_archive(query, &sources->at[i], &archive);
	archive_free(&archive);
}

static int load_trusted(struct access_query *query)
{
	const struct invocation *invocation = query->session->invocation;

	trusted_free(&query->trusted);
	return trusted_load_with_map(invocation, flag_text(invocation, "cas"), query->map, &query->trusted);
}

/* Nodes that have an archive although the newest map that could be read lacks them. */
static void add_unlisted(const struct archive *archive, struct sources *sources)
{
	for (const struct archived_node *copy = archive->nodes; copy < archive->nodes + archive->count; copy++) {
		uint32_t at = 0;

		while (at < sources->count && sources->at[at].node != copy->node)
			at++;
		if (at == sources->count && at < AUDITED_MAX && copy->index != NULL)
			sources->at[sources->count++] =
				(struct log_source){ .node = copy->node, .place = &copy->index->place };
	}
}

/* An ancestor may live on, as after a drill. What it did after the restore is not part of this cluster's history. */
static int search_archived_cluster(struct access_query *query, struct sources *sources, struct archive *archive)
{
	const uint64_t restored_us = query->ancestor->restored_us;
	int code = load_trusted(query);

	if (code == EXIT_OK)
		code = resolve_filter(query);
	if (code != EXIT_OK)
		return code;
	if (query->filter.until_us > restored_us)
		query->filter.until_us = restored_us;
	list_sources(query->map, sources);
	add_unlisted(archive, sources);
	for (struct log_source *source = sources->at; source < sources->at + sources->count; source++) {
		if (source->gone_us == 0 || source->gone_us > restored_us)
			source->gone_us = restored_us;
		access_query_search_archive(query, source, archive);
	}
	note_holes(query);
	return EXIT_OK;
}

static int search_ancestor(struct access_query *query, struct sources *sources, const struct ancestor *ancestor)
{
	struct archive archive = { .session = query->session, .cluster = ancestor->cluster };
	const struct access_filter filter = query->filter;
	int code = EXIT_OK;

	if (ancestor->restored_us < filter.since_us)
		return EXIT_OK;
	archive_load(&archive);
	query->ancestor = ancestor;
	if (archive.map != NULL) {
		query->map = archive.map;
		code = search_archived_cluster(query, sources, &archive);
		access_query_note_gap(query, "restored", "nothing is known of the cluster after its last upload",
			archive_time_us(&archive, 0), ancestor->restored_us);
	} else {
		access_query_note_gap(query, "restored",
			archive.why[0] != '\0' ? archive.why : "no backup target has that cluster's logs", 0,
			ancestor->restored_us);
	}
	query->ancestor = NULL;
	query->map = query->session->map;
	query->filter = filter;
	archive_free(&archive);
	return code;
}

int access_search(struct access_query *query)
{
	static struct sources sources;
	const struct invocation *invocation = query->session->invocation;
	const struct cluster_map *map = query->map = query->session->map;
	struct lineage lineage;

	query->logs = json_array();
	query->gaps = json_array();
	query->findings = json_array();
	if (!map_feature(map, FEATURE_ACCESS_LOG))
		return fail(invocation, "DOM-A042", "the cluster has no access logs",
			"run `domctl cluster upgrade finalize`, then set access_log in a policy",
			"they need feature level 2");
	int code = resolve_filter(query);

	list_sources(map, &sources);
	if (code == EXIT_OK)
		code = load_trusted(query);
	if (code == EXIT_OK)
		code = assign_copies(invocation, &sources);
	if (code == EXIT_OK)
		code = fetch_heads(query->session, &sources);
	if (code != EXIT_OK)
		return code;
	search_nodes(query, &sources);
	note_holes(query);
	if (audit_lacks_predecessor(map))
		access_query_note_gap(query, "restored", AUDIT_NOT_RESTORED_TEXT, 0, query->now_us);
	archive_lineage(query->session, &lineage);
	for (uint32_t i = 0; i < lineage.count && code == EXIT_OK; i++)
		code = search_ancestor(query, &sources, &lineage.at[i]);
	return code;
}

void access_search_end(struct access_query *query)
{
	trusted_free(&query->trusted);
	json_decref(query->logs);
	json_decref(query->gaps);
	json_decref(query->findings);
}

static int search(const struct invocation *invocation, struct access_query *query)
{
	const int code = access_search(query);

	if (code != EXIT_OK)
		return code;
	if (!any_policy_logs(query->map) && !audit_lacks_predecessor(query->map) &&
		!inventory_has_unrestored_policy(query->map) &&
		json_array_size(query->logs) + json_array_size(query->findings) == 0)
		return fail(invocation, "DOM-A042", "the cluster has no access logs",
			"add `access_log: true` to a policy and run `domctl policy apply`",
			"no policy sets access_log");
	return report(invocation, query);
}

int run_audit_access(const struct invocation *invocation)
{
	struct session session;
	struct access_query query = { .session = &session, .now_us = clock_wall_us() };
	int code = parse_filter(invocation, &query);

	if (code != EXIT_OK)
		return code;
	code = session_open_with_map(&session, invocation, AS_ADMIN);
	if (code == EXIT_OK)
		code = search(invocation, &query);
	access_search_end(&query);
	session_close(&session);
	return code;
}
