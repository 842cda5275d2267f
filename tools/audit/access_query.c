/* Verifies and searches one node's access logs. Trust runs from the head in meta, through its signature and the
 * checkpoint that it names, to each log. See tools/audit/access_query.h. */
#include "tools/audit/access_query.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "policy/access_log/verify.h"
#include "tools/cli/output.h"
#include "wire/certificate.h"

/* One log of one node. */
struct log_search {
	struct access_query *query;
	struct log_source *source;
	uint64_t policy;
	struct log_verifier verifier;
	uint64_t first_us, records;
	bool malformed;
	struct buffer *checkpoint; /* In the checkpoint log: the body of the anchored block. */
	uint64_t altered_us;
	bool signature_valid;
};

static json_t *policy_name(const struct access_query *query, uint64_t id)
{
	const struct policy *policy = map_policy_find(query->session->map, id);

	if (id == CHECKPOINT_LOG)
		return json_null();
	return policy != NULL ? json_string(policy->name) : json_sprintf("deleted-%" PRIu64, id);
}

static json_t *add_problem(
	const struct access_query *query, json_t *list, const struct log_source *source, uint64_t policy)
{
	json_t *item = json_object();

	set(item, "node", source != NULL ? json_string(source->place->text) : json_null());
	set(item, "policy", policy_name(query, policy));
	json_array_append_new(list, item);
	return item;
}

static void add_finding(const struct log_search *search, const char *kind, const char *what)
{
	json_t *item = add_problem(search->query, search->query->findings, search->source, search->policy);

	set(item, "finding", json_string(kind));
	set(item, "what", json_string(what));
}

static bool in_scope(const struct access_filter *filter, uint64_t policy)
{
	for (uint32_t i = 0; i < filter->scope_count; i++)
		if (filter->scope[i] == policy)
			return true;
	return filter->scope_count == 0 || policy == CHECKPOINT_LOG;
}

struct gap {
	const char *reason, *what;
	uint64_t from_us, until_us; /* 0: unbounded. */
};

static void add_gap(const struct log_search *search, struct gap gap)
{
	const struct access_filter *filter = &search->query->filter;

	if (!in_scope(filter, search->policy) || gap.from_us > filter->until_us ||
		(gap.until_us != 0 && gap.until_us < filter->since_us))
		return;
	json_t *item = add_problem(search->query, search->query->gaps, search->source, search->policy);
	set(item, "reason", json_string(gap.reason));
	set(item, "from", json_time_us(gap.from_us));
	set(item, "until", json_time_us(gap.until_us));
	set(item, "what", json_string(gap.what));
}

/* Without --since, a query asks for what the policy promises to keep. */
static bool is_expired(const struct access_query *query, uint64_t policy_id, uint32_t default_keep_s, uint64_t time_us)
{
	const struct policy *policy = map_policy_find(query->session->map, policy_id);
	const uint64_t keep_s =
		policy != NULL && policy->access_log_keep_s > 0 ? policy->access_log_keep_s : default_keep_s;

	return query->filter.since_us == 0 && time_us + keep_s * 1000000 <= query->now_us;
}

static void add_recorded_gap(const struct log_search *search, uint8_t reason, uint64_t from_us, uint64_t until_us)
{
	static const struct {
		const char *reason, *what;
	} gaps[GAP_COUNT] = {
		[GAP_CRASH] = { "crash", "the node crashed and may have lost its last records" },
		[GAP_OFF] = { "off", "the policy had no access log" },
		[GAP_OVERFLOW] = { "overflow", "the node dropped records, usually a flood of refusals" },
		[GAP_TRIMMED] = { "trimmed", "the records were deleted to meet the policy's limits" },
	};

	if (!is_expired(search->query, search->policy, search->verifier.last.header.keep_s, until_us))
		add_gap(search, (struct gap){ gaps[reason].reason, gaps[reason].what, from_us, until_us });
	else if (reason == GAP_TRIMMED && until_us > search->query->expired_until_us &&
		 search->policy != CHECKPOINT_LOG && in_scope(&search->query->filter, search->policy))
		search->query->expired_until_us = until_us;
}

static enum access_class class_of(const struct log_record *record)
{
	if (record->outcome == OUTCOME_DENIED || record->outcome == OUTCOME_RESIDENCY)
		return CLASS_REFUSALS;
	return record->action <= ACTION_CHECK || record->action == ACTION_LOOKUP ? CLASS_READS : CLASS_WRITES;
}

static bool matches(const struct access_filter *filter, const struct log_record *record)
{
	return (!filter->by_key || record->key == filter->key) &&
	       (!filter->by_subject || record->subject == filter->subject) &&
	       record->time_ms >= filter->since_us / 1000 && record->time_ms <= filter->until_us / 1000 &&
	       (filter->only == CLASS_ALL || class_of(record) == filter->only) &&
	       (filter->principal == NULL || principal_matches(bytes_text(filter->principal), record->actor.principal));
}

/* The text comes from a file that may have been altered, and goes to a terminal. */
static json_t *printable(struct bytes text)
{
	char copy[LOG_RECORD_MAX];

	for (size_t i = 0; i < text.size; i++) {
		const char letter = ((const char *)text.data)[i];

		copy[i] = letter;
		if (letter < ' ' || letter > '~')
			copy[i] = '?';
	}
	return text.size == 0 ? json_null() : json_stringn(copy, text.size);
}

static json_t *record_item(const struct log_search *search, const struct log_record *record, bool anchored)
{
	const uint64_t forwarder = record->actor.forwarder;
	const struct map_node *sender = map_node_find(search->query->session->map, forwarder);
	json_t *item = json_object();

	set(item, "time", json_time_us(record->time_ms * 1000));
	set(item, "principal", printable(record->actor.principal));
	set(item, "action", json_string(log_action_name(record->action)));
	set(item, "outcome", json_string(log_outcome_name(record->outcome)));
	set(item, "place", printable(record->actor.place));
	set(item, "address", printable(record->actor.address));
	set(item, "policy", policy_name(search->query, search->policy));
	set(item, "key_hash", json_sprintf("%016" PRIx64, record->key));
	set(item, "subject_hash", record->subject == 0 ? json_null() : json_sprintf("%016" PRIx64, record->subject));
	set(item, "node", json_string(search->source->place->text));
	set(item, "forwarded_by",
		forwarder == 0	 ? json_null()
		: sender != NULL ? json_string(sender->place.text)
				 : json_id(forwarder));
	set(item, "signed", json_boolean(anchored));
	return item;
}

static int compare_newest_first(const void *a, const void *b)
{
	const struct found_record *left = a;
	const struct found_record *right = b;

	if (left->time_ms != right->time_ms)
		return left->time_ms < right->time_ms ? 1 : -1;
	return (left->order < right->order) - (left->order > right->order);
}

static void keep_newest(struct access_query *query)
{
	if (query->found_count > 1)
		qsort(query->found, query->found_count, sizeof(*query->found), compare_newest_first);
	while (query->found_count > query->limit)
		json_decref(query->found[--query->found_count].item);
}

static void add_record(struct access_query *query, uint64_t time_ms, json_t *item)
{
	if (query->found_count / 2 > query->limit)
		keep_newest(query);
	if (query->found_count == query->found_capacity) {
		query->found_capacity = 2 * query->found_capacity + 64;
		struct found_record *grown = realloc(query->found, query->found_capacity * sizeof(*grown));
		if (grown == NULL)
			abort();
		query->found = grown;
	}
	query->found[query->found_count++] = (struct found_record){ time_ms, query->matched++, item };
}

json_t *access_query_take_records(struct access_query *query)
{
	json_t *records = json_array();

	keep_newest(query);
	while (query->found_count > 0)
		json_array_append_new(records, query->found[--query->found_count].item);
	free(query->found);
	query->found = NULL;
	return records;
}

static void on_records(void *arg, const struct log_block *block)
{
	struct log_search *search = arg;
	const bool anchored = block->after.sequence <= search->verifier.anchor.at.sequence;
	struct log_decoder decoder;
	struct log_record record;

	if (search->first_us == 0)
		search->first_us = block->header.previous_us != 0 ? block->header.previous_us : block->header.time_us;
	log_decoder_init(&decoder, block->body);
	while (log_decoder_next(&decoder, &record)) {
		search->records += record.gap == GAP_NONE;
		if (record.gap != GAP_NONE)
			add_recorded_gap(search, record.gap, record.gap_from_ms * 1000, record.time_ms * 1000);
		else if (matches(&search->query->filter, &record))
			add_record(search->query, record.time_ms, record_item(search, &record, anchored));
	}
	search->malformed |= decoder.body.bad;
}

static void on_checkpoint(void *arg, const struct log_block *block)
{
	struct log_search *search = arg;
	struct unpacker anchors;
	const uint64_t altered_us = log_checkpoint_open(block->body, &anchors);

	if (altered_us > search->altered_us)
		search->altered_us = altered_us;
	if (block->after.sequence == search->verifier.anchor.at.sequence && search->checkpoint == NULL &&
		(search->checkpoint = buffer_copy(block->body)) == NULL)
		abort();
}

static void on_segment(void *arg, struct bytes segment)
{
	struct log_search *search = arg;

	log_verifier_add(
		&search->verifier, segment, search->policy == CHECKPOINT_LOG ? on_checkpoint : on_records, search);
}

/* Returns false if the source cannot be read. */
static bool verify_log(struct log_search *search, const struct log_anchor *anchor, uint64_t since_us)
{
	static const char *const findings[][2] = {
		[LOG_DAMAGED] = { "damaged", "the newest file ends in a corrupt block" },
		[LOG_MISSING] = { "missing", "blocks that the node did not trim are absent or corrupt" },
		[LOG_TRUNCATED] = { "truncated", "the log ends before its signed head" },
		[LOG_REWRITTEN] = { "rewritten", "the hash chain is broken or differs from its signed head" },
	};

	log_verifier_init(&search->verifier, anchor, since_us);
	if (!source_read(search->query->session, search->source, search->policy, since_us, on_segment, search))
		return false;
	const enum log_verdict verdict = log_verifier_verdict(&search->verifier);
	if (verdict != LOG_INTACT)
		add_finding(search, findings[verdict][0], findings[verdict][1]);
	if (search->malformed)
		add_finding(search, "damaged", "a block holds malformed records");
	return true;
}

static bool may_store(const struct cluster_map *map, const struct policy *policy, const struct log_source *source)
{
	struct site site;

	return !map_site(map, source->place, &site) || policy_may_store(policy, &site); /* Its region may be gone. */
}

/* `first` is an earlier value of query->matched. */
static void mark_unsigned(struct access_query *query, uint64_t first)
{
	for (size_t i = 0; i < query->found_count; i++)
		if (query->found[i].order >= first)
			set(query->found[i].item, "signed", json_false());
}

static bool search_log(struct access_query *query, struct log_source *source, const struct log_anchor *anchor)
{
	const struct cluster_map *map = query->session->map;
	const struct policy *policy = map_policy_find(map, anchor->policy);
	struct log_search search = { .query = query, .source = source, .policy = anchor->policy };
	const struct log_verifier *verifier = &search.verifier;

	if (query->filter.policy != 0 && query->filter.policy != anchor->policy)
		return true;
	const uint64_t first = query->matched;
	const bool read = verify_log(&search, anchor, query->filter.since_us);
	if (!read || verifier->has_hole || log_verifier_verdict(verifier) != LOG_INTACT)
		mark_unsigned(query, first);
	if (!read)
		return false;
	if (verifier->has_hole && log_verifier_verdict(verifier) == LOG_INTACT)
		add_gap(&search, (struct gap){ "trimmed", "the log was trimmed while it was read; repeat the search", 0,
					 verifier->absent_until_us });
	const struct log_header *last = &verifier->last.header;
	const bool handed_over = last->handed_over && (policy == NULL || !may_store(map, policy, source));
	if (verifier->absent_sequence != 0 && verifier->absent_sequence < last->base && !handed_over)
		add_recorded_gap(&search, GAP_TRIMMED, 0, verifier->absent_until_us);
	if (source->directory != NULL && last->state == LOG_OPEN)
		add_gap(&search,
			(struct gap){ "copy", "the copy was not made after a clean shutdown", last->time_us, 0 });
	if (search.first_us == 0)
		return true;
	json_t *item = add_problem(query, query->logs, source, anchor->policy);
	set(item, "from", json_time_us(search.first_us));
	set(item, "signed_until", json_time_us(anchor->time_us));
	set(item, "records", json_integer((json_int_t)search.records));
	return true;
}

static bool verify_signature(struct log_search *search)
{
	struct access_query *query = search->query;
	struct log_source *source = search->source;
	const struct bytes signature = bytes_of(source->head.signature, source->head.signature_size);
	uint8_t digest[SHA256_SIZE];
	const struct bytes text =
		log_head_text(query->session->map->cluster, source->node, source->incarnation, &source->head, digest);
	struct chain chain;
	bool valid = false;

	chain_init(&chain);
	const bool read = source_ledger(query->session, source, &chain);
	if (read && place_equal(&chain.place, source->place))
		chain_judge(&chain, &query->trusted);
	for (uint32_t i = 0; i < chain.certificate_count && !valid; i++)
		valid = certificate_signed(chain.certificates[i].certificate, text, signature) == STATUS_OK;
	if (read && !valid)
		add_finding(
			search, "signature", "the head in meta is not signed by a certificate in the node's ledger");
	search->signature_valid = valid;
	chain_free(&chain);
	return read;
}

static bool verify_checkpoint(struct log_search *search)
{
	const struct ledger_head *head = &search->source->head;
	const struct log_anchor anchor = { CHECKPOINT_LOG, head->at, head->time_us };
	const size_t findings = json_array_size(search->query->findings);

	if (head->at.sequence == 0)
		return true;
	if (!verify_log(search, &anchor, head->time_us))
		return false;
	if (search->checkpoint == NULL && json_array_size(search->query->findings) == findings)
		add_finding(search, "missing", "the checkpoint that the signed head names is absent");
	if (search->altered_us != 0 && search->altered_us >= search->query->filter.since_us) {
		json_t *time = json_time_us(search->altered_us);
		char what[128];

		snprintf(what, sizeof(what), "at %s the node found that its earlier logs had been changed",
			json_is_string(time) ? json_string_value(time) : "an invalid time");
		json_decref(time);
		add_finding(search, "altered", what);
	}
	return verify_signature(search);
}

static bool is_anchored(const struct buffer *checkpoint, uint64_t policy)
{
	struct unpacker anchors;
	struct log_anchor anchor;

	(void)log_checkpoint_open(buffer_bytes(checkpoint), &anchors);
	while (log_checkpoint_next(&anchors, &anchor))
		if (anchor.policy == policy)
			return true;
	return false;
}

static bool search_logs(struct log_search *node)
{
	struct listed_log *listed;
	struct unpacker anchors;
	struct log_anchor anchor;
	size_t count;
	bool read = source_list(node->query->session, node->source, &listed, &count) && verify_checkpoint(node);

	(void)log_checkpoint_open(buffer_bytes(node->checkpoint), &anchors);
	while (read && log_checkpoint_next(&anchors, &anchor))
		read = search_log(node->query, node->source, &anchor);
	for (size_t i = 0; i < count && read; i++) {
		const struct log_search log = { node->query, node->source, .policy = listed[i].policy };

		if (!is_anchored(node->checkpoint, log.policy))
			read = search_log(node->query, node->source, &(struct log_anchor){ .policy = log.policy });
		if (listed[i].backlog)
			add_gap(&log,
				(struct gap){ .reason = "backlog",
					.what = "the node has records that it has not written or forwarded yet" });
	}
	free(listed);
	return read;
}

static bool may_have_records(
	const struct access_query *query, const struct log_source *source, const struct policy *rules)
{
	return rules->access_log_keep_s > 0 && in_scope(&query->filter, rules->id) &&
	       may_store(query->session->map, rules, source) &&
	       (source->gone_us == 0 || !is_expired(query, rules->id, rules->access_log_keep_s, source->gone_us));
}

/* Whether the answer depends on a node that cannot be read. */
static bool is_needed(const struct access_query *query, const struct log_source *source)
{
	const struct cluster_map *map = query->session->map;
	bool needed = source->gone_us == 0 && source->head.at.sequence != 0 && query->filter.scope_count == 0;

	if (source->gone_us != 0 && source->head.at.sequence == 0)
		return false;
	for (uint32_t i = 0; i < map->policy_count; i++)
		needed |= may_have_records(query, source, &map->policies[i]);
	for (uint32_t i = 0; i < map->version_count; i++)
		needed |= may_have_records(query, source, &map->versions[i].rules);
	return needed;
}

void access_query_search(struct access_query *query, struct log_source *source)
{
	struct log_search node = { .query = query, .source = source, .policy = CHECKPOINT_LOG };
	const uint64_t first = query->matched;

	if (source->gone_us != 0 && source->directory == NULL) {
		if (is_needed(query, source))
			add_gap(&node, (struct gap){ "decommissioned", "pass a copy of its data directory with --copy",
					       0, source->gone_us });
	} else if (!search_logs(&node) && is_needed(query, source)) {
		add_gap(&node, (struct gap){ .reason = "unreachable", .what = source->why });
	}
	if (!node.signature_valid || node.verifier.rewritten)
		mark_unsigned(query, first);
	buffer_unref(node.checkpoint);
}

void access_query_note_unlogged(struct access_query *query)
{
	static const char what[] = "the policy had no access log; set access_log in it";
	const struct cluster_map *map = query->session->map;
	struct log_search search = { .query = query };

	for (uint32_t i = 0; i < query->filter.scope_count; i++) {
		const struct policy *policy = map_policy_find(map, query->filter.scope[i]);

		search.policy = query->filter.scope[i];
		if (policy != NULL && policy->access_log_keep_s == 0)
			add_gap(&search, (struct gap){ "off", what, policy->changed_us, 0 });
		for (uint32_t j = 0; j < map->version_count && query->filter.since_us != 0; j++) {
			const struct policy_version *version = &map->versions[j];

			if (version->rules.id == search.policy && version->rules.access_log_keep_s == 0)
				add_gap(&search, (struct gap){ "off", what, version->since_us, version->until_us });
		}
	}
}
