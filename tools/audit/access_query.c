/* Verifies and searches one node's access logs. Trust runs from the head in meta, through its signature and the
 * checkpoint that it names, to each log. See tools/audit/access_query.h. */
#include "tools/audit/access_query.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/buffer.h"
#include "policy/access_log/verify.h"
#include "policy/map/versions.h"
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
	bool is_torn;		   /* A copy ends in a partial block after its signed head. */
	struct buffer *checkpoint; /* In the checkpoint log: the body of the anchored block. */
	uint64_t altered_us;
	bool signature_valid;
};

static json_t *add_problem(
	const struct access_query *query, json_t *list, const struct log_source *source, uint64_t policy)
{
	json_t *item = json_object();

	set(item, "node", source != NULL ? json_string(source->place->text) : json_null());
	set(item, "policy", access_log_policy(query->map, policy));
	set(item, "ancestor", ancestor_label(query->ancestor));
	json_array_append_new(list, item);
	return item;
}

static void add_finding(const struct log_search *search, const char *kind, const char *what)
{
	json_t *item = add_problem(search->query, search->query->findings, search->source, search->policy);

	set(item, "finding", json_string(kind));
	set(item, "what", json_string(what));
}

/* The time up to which the policy's gaps matter; 0 if they do not. */
static uint64_t scope_end_us(const struct access_filter *filter, uint64_t policy)
{
	for (uint32_t i = 0; i < filter->scope_count; i++)
		if (filter->scope[i].id == policy)
			return filter->scope[i].until_us;
	return filter->scope_count == 0 || policy == CHECKPOINT_LOG ? UINT64_MAX : 0;
}

static bool in_scope(const struct access_filter *filter, uint64_t policy)
{
	return scope_end_us(filter, policy) != 0;
}

void access_filter_add_to_scope(struct access_filter *filter, uint64_t policy, uint64_t until_us)
{
	uint32_t at = 0;

	while (at < filter->scope_count && filter->scope[at].id != policy)
		at++;
	if (at == sizeof(filter->scope) / sizeof(filter->scope[0]))
		return;
	if (at == filter->scope_count || filter->scope[at].until_us < until_us)
		filter->scope[at] = (struct scoped_policy){ policy, until_us };
	filter->scope_count += at == filter->scope_count;
}

struct gap {
	const char *reason, *what;
	uint64_t from_us, until_us; /* 0: unbounded. */
};

struct outside_gap {
	struct log_source *source;
	uint64_t policy;
	struct gap gap;
	char *what; /* Owns the text of `gap.what`. */
};

/* The scope may yet grow by this policy. */
static void keep_outside_gap(const struct log_search *search, struct gap gap)
{
	struct access_query *query = search->query;

	if (!ARRAY_APPEND(query->outside_gaps, query->outside_gap_count,
		    (struct outside_gap){ .source = search->source, .policy = search->policy, .gap = gap }))
		abort();
	struct outside_gap *kept = &query->outside_gaps[query->outside_gap_count - 1];

	kept->gap.what = kept->what = strdup(gap.what);
	if (kept->what == NULL)
		abort();
}

static void add_gap(const struct log_search *search, struct gap gap)
{
	const struct access_filter *filter = &search->query->filter;
	const uint64_t end_us = scope_end_us(filter, search->policy);

	if (end_us == 0 && search->source != NULL)
		keep_outside_gap(search, gap);
	if (end_us != UINT64_MAX && (gap.until_us == 0 || gap.until_us > end_us))
		gap.until_us = end_us;
	if (gap.until_us == 0 && search->query->ancestor != NULL)
		gap.until_us = search->query->ancestor->restored_us;
	if (gap.from_us >= end_us || gap.from_us > filter->until_us ||
		(gap.until_us != 0 && gap.until_us < filter->since_us))
		return;
	json_t *item = add_problem(search->query, search->query->gaps, search->source, search->policy);
	set(item, "reason", json_string(gap.reason));
	set(item, "from", json_time_us(gap.from_us));
	set(item, "until", json_time_us(gap.until_us));
	set(item, "what", json_string(gap.what));
}

/* Without --since, a query asks for what the policy promises to keep. An ancestor's policy lives on under its name. */
static bool is_expired(const struct access_query *query, uint64_t policy_id, uint32_t default_keep_s, uint64_t time_us)
{
	const struct policy *then = map_policy_find(query->map, policy_id);
	const struct policy *now = then != NULL ? map_policy_by_name(query->session->map, then->name) : NULL;
	const struct policy *policy = now != NULL && now->access_log_keep_s > 0 ? now : then;
	const uint64_t keep_s =
		policy != NULL && policy->access_log_keep_s > 0 ? policy->access_log_keep_s : default_keep_s;

	return query->filter.since_us == 0 && time_us + keep_s * 1000000 <= query->now_us;
}

static void add_recorded_gap(const struct log_search *search, uint8_t reason, uint64_t from_us, uint64_t until_us)
{
	if (!is_expired(search->query, search->policy, search->verifier.last.header.keep_s, until_us))
		add_gap(search, (struct gap){ access_gap_name(reason), access_gap_text(reason), from_us, until_us });
	else if (reason == GAP_TRIMMED && until_us > search->query->expired_until_us &&
		 search->policy != CHECKPOINT_LOG && in_scope(&search->query->filter, search->policy))
		search->query->expired_until_us = until_us;
}

/* A person's request is also one of the proxy, whose principal begins the address. */
static bool matches_actor(const struct access_filter *filter, const struct log_actor *actor)
{
	struct bytes address = actor->address;

	if (principal_matches(bytes_text(filter->principal), actor->principal))
		return true;
	return principal_is_person(actor->principal) &&
	       (principal_matches(bytes_text(filter->principal), principal_list_next(&address, ' ')) ||
		       (filter->person != NULL && principal_matches(bytes_text(filter->person), actor->principal)));
}

static bool matches(const struct access_filter *filter, const struct log_record *record)
{
	return (!filter->by_key || record->key == filter->key) &&
	       (!filter->by_subject || record->subject == filter->subject) &&
	       record->time_ms >= filter->since_us / 1000 && record->time_ms <= filter->until_us / 1000 &&
	       (filter->only == CLASS_ALL || access_class_of(record) == filter->only) &&
	       (filter->principal == NULL || matches_actor(filter, &record->actor));
}

/* Notes a record without a subject that the search might have matched under the present binding. */
static void note_earlier_record(const struct log_search *search, const struct log_record *record)
{
	const struct access_filter *filter = &search->query->filter;

	for (uint32_t i = 0; i < filter->earlier.count && record->subject == 0; i++) {
		struct log_record named = *record;

		named.subject = filter->subject;
		if (filter->earlier.at[i].id == search->policy &&
			record->time_ms <= filter->earlier.at[i].until_us / 1000 && matches(filter, &named))
			search->query->earlier_records |= UINT64_C(1) << i;
	}
}

static json_t *record_item(const struct log_search *search, const struct log_record *record, bool anchored)
{
	json_t *item = access_record_item(search->query->map, search->policy, search->source->place, record);

	set(item, "signed", json_boolean(anchored));
	set(item, "ancestor", ancestor_label(search->query->ancestor));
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
	if (!ARRAY_APPEND(query->found, query->found_count, (struct found_record){ time_ms, query->matched++, item }))
		abort();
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

const char *access_query_policy_name(const struct access_query *query, uint64_t policy)
{
	const struct cluster_map *map = query->map;
	const struct policy *rules = map_policy_find(map, policy);

	for (uint32_t i = 0; rules == NULL && i < map->version_count; i++)
		if (map->versions[i].rules.id == policy)
			rules = &map->versions[i].rules;
	return rules != NULL ? rules->name : "";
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
		else if (!matches(&search->query->filter, &record))
			note_earlier_record(search, &record);
		else if (search->query->consume != NULL)
			search->query->consume(search->query->consume_arg, search->query, search->policy, &record);
		else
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

static enum log_verdict verdict_of(const struct log_search *search)
{
	const struct log_source *source = search->source;

	if (source->archived == NULL)
		return log_verifier_verdict(&search->verifier);
	return log_archive_verdict(
		&search->verifier, log_index_find(source->archived->index, search->policy), source->expired_us);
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
	/* A crash can tear the last write. No signature covers that, so search_log() reports a gap. */
	search->is_torn = search->source->directory != NULL && search->verifier.has_tail &&
			  search->verifier.last.after.sequence >= anchor->at.sequence;
	search->verifier.has_tail &= !search->is_torn;
	const enum log_verdict verdict = verdict_of(search);
	if (verdict != LOG_INTACT)
		add_finding(search, findings[verdict][0], findings[verdict][1]);
	if (search->malformed)
		add_finding(search, "damaged", "a block holds malformed records");
	return true;
}

static bool may_store(const struct cluster_map *map, const struct policy *policy, const struct log_source *source)
{
	const struct map_node *node = map_node_find(map, source->node);
	struct site site;

	if (!map_site(map, source->place, &site)) { /* Its region is gone, and may have had any tag. */
		site = (struct site){ .place = *source->place };
		for (unsigned i = 0; i < policy->store_in.count; i++)
			if (policy->store_in.at[i].kind == SELECTOR_TAG)
				return true;
	}
	return policy_may_store_on(policy, &site, node == NULL || node->encrypts);
}

/* `first` is an earlier value of query->matched. */
static void mark_unsigned(struct access_query *query, uint64_t first)
{
	for (size_t i = 0; i < query->found_count; i++)
		if (query->found[i].order >= first)
			set(query->found[i].item, "signed", json_false());
}

static void note_trimmed(const struct log_search *search)
{
	const struct log_verifier *verifier = &search->verifier;
	const struct log_header *last = &verifier->last.header;
	const struct policy *policy = map_policy_find(search->query->map, search->policy);

	if (verifier->has_hole && verdict_of(search) == LOG_INTACT)
		add_gap(search, (struct gap){ "trimmed", "the log was trimmed while it was read; repeat the search", 0,
					verifier->absent_until_us });
	const bool handed_over =
		last->handed_over && (policy == NULL || !may_store(search->query->map, policy, search->source));
	if (handed_over && !ARRAY_APPEND(search->query->handovers, search->query->handover_count,
				   (struct log_start){ search->policy, last->time_us }))
		abort();
	if (verifier->absent_sequence != 0 && verifier->absent_sequence < last->base && !handed_over)
		add_recorded_gap(search, GAP_TRIMMED, 0, verifier->absent_until_us);
}

/* In an intact archive, absent blocks were pruned, or trimmed before the node could upload them. */
static void note_unarchived(struct log_search *search)
{
	const struct log_verifier *verifier = &search->verifier;
	const struct log_anchor *end = &verifier->anchor;

	if (verdict_of(search) != LOG_INTACT)
		return;
	search->verifier.last.header.keep_s = log_index_find(search->source->archived->index, search->policy)->keep_s;
	if (verifier->last.after.sequence < end->at.sequence)
		add_recorded_gap(search, GAP_TRIMMED, 0, end->time_us);
	else if (verifier->absent_sequence != 0)
		add_recorded_gap(search, GAP_TRIMMED, 0, verifier->absent_until_us);
}

static bool search_log(struct access_query *query, struct log_source *source, const struct log_anchor *anchor)
{
	struct log_search search = { .query = query, .source = source, .policy = anchor->policy };
	const struct log_verifier *verifier = &search.verifier;

	if (query->filter.policy != 0 && query->filter.policy != anchor->policy)
		return true;
	const uint64_t first = query->matched;
	const bool read = verify_log(&search, anchor, query->filter.since_us);
	if (!read || verifier->has_hole || verdict_of(&search) != LOG_INTACT)
		mark_unsigned(query, first);
	if (!read)
		return false;
	if (source->archived != NULL)
		note_unarchived(&search);
	else
		note_trimmed(&search);
	const struct log_header *last = &verifier->last.header;
	if (source->directory != NULL && (last->state == LOG_OPEN || search.is_torn))
		add_gap(&search,
			(struct gap){ "copy", "the copy was not made after a clean shutdown", last->time_us, 0 });
	if (search.first_us == 0)
		return true;
	if (!ARRAY_APPEND(query->starts, query->start_count, (struct log_start){ anchor->policy, search.first_us }))
		abort();
	json_t *item = add_problem(query, query->logs, source, anchor->policy);
	set(item, "from", json_time_us(search.first_us));
	set(item, "signed_until", json_time_us(anchor->time_us));
	set(item, "records", json_integer((json_int_t)search.records));
	set(item, "target", source->archived != NULL ? json_string(source->archived->target->name) : json_null());
	return true;
}

static void on_ledger_record(void *arg, const struct chain *chain, const struct ledger_record *record,
	struct bytes encoded, const struct ledger_position *behind)
{
	struct access_query *query = arg;

	(void)chain, (void)encoded, (void)behind;
	forgotten_moves_add(&query->forgotten, query->map, record);
}

/* Only the scope of a key or subject depends on bindings. */
static void find_forgotten_moves(struct access_query *query, const struct chain *chain)
{
	if (query->filter.scope_count > 0 && query->filter.policy == 0)
		chain_records(chain, on_ledger_record, query);
}

/* Whether a certificate in the ledger made the signature. If its CA is unknown, that is a gap, and signature_valid
 * stays false. */
static bool is_signed_in(struct chain *chain, struct log_search *search, struct bytes text, struct bytes signature)
{
	if (place_equal(&chain->place, search->source->place))
		chain_judge_in_cluster(chain, &search->query->trusted, search->query->map,
			search->source->gone_us != 0 || search->query->ancestor != NULL);
	for (uint32_t i = 0; i < chain->certificate_count; i++) {
		if (certificate_signed(chain->certificates[i].certificate, text, signature) != STATUS_OK)
			continue;
		search->signature_valid = !chain->certificates[i].has_unknown_ca;
		if (!search->signature_valid)
			add_gap(search, (struct gap){ "unverified", "the node's CA is unknown; pass it with --cas", 0,
						search->source->gone_us });
		return true;
	}
	return false;
}

static void note_altered(const struct log_search *search, uint64_t altered_us)
{
	if (altered_us == 0 || altered_us < search->query->filter.since_us)
		return;
	json_t *time = json_time_us(altered_us);
	char what[128];

	snprintf(what, sizeof(what), "at %s the node found that its earlier logs had been changed",
		json_is_string(time) ? json_string_value(time) : "an invalid time");
	json_decref(time);
	add_finding(search, "altered", what);
}

static bool verify_signature(struct log_search *search)
{
	struct access_query *query = search->query;
	struct log_source *source = search->source;
	const struct bytes signature = bytes_of(source->head.signature, source->head.signature_size);
	uint8_t digest[SHA256_SIZE];
	const struct bytes text =
		log_head_text(query->map->cluster, source->node, source->incarnation, &source->head, digest);
	struct chain chain;

	chain_init(&chain);
	const bool read = source_ledger(query->session, source, &chain);
	if (read && !is_signed_in(&chain, search, text, signature))
		add_finding(
			search, "signature", "the head in meta is not signed by a certificate in the node's ledger");
	if (read)
		find_forgotten_moves(query, &chain);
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
	note_altered(search, search->altered_us);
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

/* Until when the node may have recorded under these rules, which applied from `since_us` to `until_us`. 0: never. */
static uint64_t recording_end_us(const struct access_query *query, const struct log_source *source,
	const struct policy *rules, uint64_t since_us, uint64_t until_us)
{
	if (rules->access_log_keep_s == 0 || !may_store(query->map, rules, source))
		return 0;
	if (source->gone_us == 0)
		return UINT64_MAX; /* It may not have learned of a change, or not have handed over its log. */
	if (since_us > source->gone_us)
		return 0;
	return until_us < source->gone_us && source->archived != NULL ? until_us : source->gone_us;
}

/* The same for all known versions of a policy. */
static uint64_t policy_end_us(const struct access_query *query, const struct log_source *source, uint64_t id)
{
	const struct cluster_map *map = query->map;
	const struct policy *policy = map_policy_find(map, id);
	uint64_t end_us = policy != NULL ? recording_end_us(query, source, policy, policy->changed_us, UINT64_MAX) : 0;

	for (const struct policy_version *old = map->versions; old < map->versions + map->version_count; old++) {
		const uint64_t old_us =
			old->rules.id == id ? recording_end_us(query, source, &old->rules, old->since_us, old->until_us)
					    : 0;

		end_us = old_us > end_us ? old_us : end_us;
	}
	return end_us;
}

void access_query_search(struct access_query *query, struct log_source *source)
{
	struct log_search node = { .query = query, .source = source, .policy = CHECKPOINT_LOG };
	const uint64_t first = query->matched;
	const size_t logs = json_array_size(query->logs);
	const bool read = !source->has_encrypted_copy && (source->gone_us == 0 || source->directory != NULL) &&
			  search_logs(&node);

	source->unread =
		!read && source->directory == NULL && query->matched == first && json_array_size(query->logs) == logs;
	if (!read && !source->unread)
		add_gap(&node, (struct gap){ .reason = "unreachable", .what = source->why });
	if (!node.signature_valid || node.verifier.rewritten)
		mark_unsigned(query, first);
	buffer_unref(node.checkpoint);
}

/* The target that covers the node's log of the policy up to the latest time, or NULL. One that only says that the log
 * was handed over counts unless the caller `needs_blocks`. */
static const struct archived_node *best_copy(
	const struct archive *archive, uint64_t node, uint64_t policy, bool needs_blocks)
{
	const struct archived_node *best = NULL;

	for (const struct archived_node *copy = archive->nodes; copy < archive->nodes + archive->count; copy++) {
		const struct archived_log *log =
			copy->node == node && copy->index != NULL ? log_index_find(copy->index, policy) : NULL;

		if (log == NULL || (needs_blocks && log->end.at.sequence == 0 && log->through_us >= LOG_HANDED_OVER_US))
			continue;
		if (best == NULL || log->through_us > log_index_find(best->index, policy)->through_us)
			best = copy;
	}
	return best;
}

/* Returns false if the target cannot be read. */
static bool verify_index(struct log_search *node, const struct log_index *index)
{
	struct log_source *source = node->source;
	uint8_t digest[SHA256_SIZE];
	struct chain chain;

	chain_init(&chain);
	const enum archive_result result = archive_ledger(source->archive, source->archived, &chain, source->why);

	const bool is_signed = result == ARCHIVE_READ && is_signed_in(&chain, node, log_index_text(index, digest),
								 bytes_of(index->signature, index->signature_size));
	if (result == ARCHIVE_READ)
		find_forgotten_moves(node->query, &chain);
	chain_free(&chain);
	if (result == ARCHIVE_DAMAGED)
		add_finding(node, "damaged", source->why);
	else if (result == ARCHIVE_READ && !is_signed)
		add_finding(node, "signature", "the archive is not signed by a certificate in the node's ledger");
	note_altered(node, index->altered_us);
	return result != ARCHIVE_UNREADABLE;
}

/* Searches the logs of which source->archived is the best copy. */
static void search_copy(struct access_query *query, struct log_source *source)
{
	struct log_search node = { .query = query, .source = source, .policy = CHECKPOINT_LOG };
	const struct log_index *index = source->archived->index;
	const uint64_t first = query->matched;
	bool verified = false, readable = true;

	for (const struct archived_log *log = index->logs; log < index->logs + index->count; log++) {
		const struct log_search search = { query, source, .policy = log->end.policy };
		const bool is_read = best_copy(source->archive, source->node, search.policy, true) == source->archived;

		if ((!is_read && best_copy(source->archive, source->node, search.policy, false) != source->archived) ||
			(query->filter.policy != 0 && query->filter.policy != search.policy))
			continue;
		if (!verified)
			readable = verify_index(&node, index);
		verified = true;
		if (!readable || (is_read && !search_log(query, source, &log->end)))
			add_gap(&search, (struct gap){ "unreachable", source->why, 0,
						 log->through_us >= LOG_HANDED_OVER_US ? index->ledger.time_us
										       : log->through_us });
	}
	if (!node.signature_valid)
		mark_unsigned(query, first);
}

/* Whether a handover that ended at `ended_us` may have brought the node records after its upload at `uploaded_us`. A
 * handover begins no earlier than the rules under which it ends. */
static bool may_have_received(const struct log_search *search, uint64_t uploaded_us, uint64_t ended_us)
{
	const struct policy *policy = map_policy_find(search->query->map, search->policy);
	const uint64_t gone_us = search->source->gone_us;

	return ended_us >= uploaded_us &&
	       (gone_us == 0 || policy == NULL || policy->changed_us <= gone_us || policy->changed_us > ended_us);
}

/* The node's archive then lacks records of another node, which can be of any age. */
static bool may_lack_handed_over_records(const struct log_search *search, uint64_t uploaded_us)
{
	const struct access_query *query = search->query;
	const struct archive *archive = search->source->archive;

	for (size_t i = 0; i < query->handover_count; i++)
		if (query->handovers[i].policy == search->policy &&
			may_have_received(search, uploaded_us, query->handovers[i].time_us))
			return true;
	for (const struct archived_node *copy = archive->nodes; copy < archive->nodes + archive->count; copy++) {
		const struct archived_log *log =
			copy->index != NULL ? log_index_find(copy->index, search->policy) : NULL;

		if (log != NULL && log->through_us > LOG_HANDED_OVER_US && log->through_us != LOG_COMPLETE_US &&
			may_have_received(search, uploaded_us, log->through_us - LOG_HANDED_OVER_US))
			return true;
	}
	return false;
}

/* Adds the gap between the end of the node's archived log, if it has one, and the end of its recording. */
static void note_rest(
	struct access_query *query, struct log_source *source, const struct policy *rules, const char *why)
{
	const struct log_search search = { query, source, .policy = rules->id };

	source->archived = best_copy(source->archive, source->node, rules->id, false);
	const uint64_t from_us =
		source->archived != NULL ? log_index_find(source->archived->index, rules->id)->through_us : 0;
	const uint64_t end_us = policy_end_us(query, source, rules->id);
	const char *reason = source->gone_us == 0 ? "unreachable" : "decommissioned";

	if (query->ancestor != NULL)
		reason = "restored";
	if (from_us == 0 && source->gone_us != 0 && source->archive->why[0] != '\0')
		why = source->archive->why;
	const uint64_t missing_us = may_lack_handed_over_records(&search, from_us) ? 0 : from_us;

	if (end_us == UINT64_MAX)
		add_gap(&search, (struct gap){ reason, why, missing_us, 0 });
	else if (from_us < end_us && !is_expired(query, rules->id, rules->access_log_keep_s, end_us))
		add_gap(&search, (struct gap){ reason, why, missing_us, end_us });
}

/* The last version with a log of a policy that is deleted or has none now. */
static bool is_last_with_log(const struct cluster_map *map, const struct policy_version *version)
{
	const struct policy *policy = map_policy_find(map, version->rules.id);

	for (const struct policy_version *other = map->versions; other < map->versions + map->version_count; other++)
		if (other->rules.id == version->rules.id && other->rules.access_log_keep_s > 0 &&
			other->until_epoch > version->until_epoch)
			return false;
	return version->rules.access_log_keep_s > 0 && (policy == NULL || policy->access_log_keep_s == 0);
}

void access_query_search_archive(struct access_query *query, struct log_source *source, struct archive *archive)
{
	const struct cluster_map *map = query->map;
	const struct log_search node = { .query = query, .source = source, .policy = CHECKPOINT_LOG };
	char why[sizeof(source->why)];

	snprintf(why, sizeof(why), "%s",
		query->ancestor != NULL	     ? "the node had not archived these records"
		: source->has_encrypted_copy ? "these records are not archived"
		: source->gone_us != 0	     ? "pass a copy of its data directory with --copy"
					     : source->why);
	source->archive = archive;
	if (source->has_encrypted_copy)
		add_gap(&node, (struct gap){ "copy", "the copy is encrypted, so it was not verified; omit --copy", 0,
				       source->gone_us });
	for (const struct archived_node *copy = archive->nodes; copy < archive->nodes + archive->count; copy++) {
		source->archived = copy;
		if (copy->node == source->node && copy->index == NULL)
			add_finding(&node, "damaged", copy->why);
		else if (copy->node == source->node)
			search_copy(query, source);
	}
	const size_t gaps = json_array_size(query->gaps);

	for (const struct policy *policy = map->policies; policy < map->policies + map->policy_count; policy++)
		if (policy->access_log_keep_s > 0)
			note_rest(query, source, policy, why);
	for (const struct policy_version *old = map->versions; old < map->versions + map->version_count; old++)
		if (is_last_with_log(map, old))
			note_rest(query, source, &old->rules, why);
	/* It may have the log of a policy that the map has forgotten. */
	if (source->gone_us == 0 && source->head.at.sequence != 0 && query->filter.scope_count == 0 &&
		json_array_size(query->gaps) == gaps)
		add_gap(&node, (struct gap){ "unreachable", why, archive_time_us(archive, source->node), 0 });
	source->archived = NULL;
}

static uint32_t longest_keep_s(const struct cluster_map *map)
{
	uint32_t keep_s = 0;

	for (uint32_t i = 0; i < map->policy_count; i++)
		keep_s = map->policies[i].access_log_keep_s > keep_s ? map->policies[i].access_log_keep_s : keep_s;
	return keep_s > 0 ? keep_s : ACCESS_LOG_KEEP_S_DEFAULT;
}

void access_query_note_gap(
	struct access_query *query, const char *reason, const char *what, uint64_t from_us, uint64_t until_us)
{
	const struct log_search search = { .query = query, .policy = CHECKPOINT_LOG };

	if (from_us < until_us && !is_expired(query, CHECKPOINT_LOG, longest_keep_s(query->session->map), until_us))
		add_gap(&search, (struct gap){ reason, what, from_us, until_us });
}

void access_query_note_earlier(struct access_query *query)
{
	static_assert(EARLIER_POLICIES_MAX <= 64);
	for (uint32_t i = 0; i < query->filter.earlier.count; i++) {
		if ((query->earlier_records >> i & 1) == 0)
			continue;
		json_t *item = add_problem(query, query->gaps, NULL, query->filter.earlier.at[i].id);

		set(item, "reason", json_string("binding"));
		set(item, "from", json_null());
		set(item, "until", json_time_us(query->filter.earlier.at[i].until_us));
		set(item, "what",
			json_string("records from before the subject binding name no subject; search for its keys"));
	}
	query->earlier_records = 0;
}

/* A key may have been moved several times, so this repeats until the scope stops growing. */
void access_query_widen_scope(struct access_query *query)
{
	struct access_filter *filter = &query->filter;
	const struct forgotten_moves *moves = &query->forgotten;

	for (uint32_t known = 0; known != filter->scope_count;) {
		known = filter->scope_count;
		for (size_t i = 0; i < moves->count; i++)
			if (in_scope(filter, moves->at[i].target))
				access_filter_add_to_scope(filter, moves->at[i].source, moves->at[i].until_us);
	}
	for (size_t i = 0; i < query->outside_gap_count; i++) {
		const struct outside_gap kept = query->outside_gaps[i];

		if (in_scope(filter, kept.policy))
			add_gap(&(struct log_search){ query, kept.source, .policy = kept.policy }, kept.gap);
		free(kept.what);
	}
	free(query->outside_gaps);
	query->outside_gaps = NULL;
	query->outside_gap_count = 0;
	forgotten_moves_clear(&query->forgotten);
}

/* Meta keeps only so many versions. Before the oldest, the log is known to have been on only since it has blocks. */
static void note_forgotten(const struct log_search *search, const struct policy *policy)
{
	const struct access_query *query = search->query;
	const struct cluster_map *map = query->map;
	uint64_t known_us = policy->changed_us;

	if (!policy_has_forgotten_versions(map, policy))
		return;
	for (const struct policy_version *old = map->versions; old < map->versions + map->version_count; old++)
		if (old->rules.id == policy->id && old->since_us < known_us)
			known_us = old->since_us;
	for (size_t i = 0; i < query->start_count; i++)
		if (query->starts[i].policy == policy->id && query->starts[i].time_us < known_us)
			known_us = query->starts[i].time_us;
	if (known_us != 0 && !is_expired(query, policy->id, ACCESS_LOG_KEEP_S_DEFAULT, known_us))
		add_gap(search,
			(struct gap){ "off", "meta no longer knows whether the policy had a log", 0, known_us });
}

/* A policy's versions are deleted with it, so the map shows neither when it had a log nor which nodes kept one. */
static void note_deleted(struct access_query *query)
{
	const struct access_filter *filter = &query->filter;
	const uint32_t longest_s = longest_keep_s(query->session->map);
	const uint32_t keep_s = longest_s > ACCESS_LOG_KEEP_S_DEFAULT ? longest_s : ACCESS_LOG_KEEP_S_DEFAULT;

	for (const struct scoped_policy *at = filter->scope; at < filter->scope + filter->scope_count; at++)
		if (at->until_us != UINT64_MAX && map_policy_find(query->map, at->id) == NULL &&
			!is_expired(query, at->id, keep_s, at->until_us))
			add_gap(&(struct log_search){ .query = query, .policy = at->id },
				(struct gap){ .reason = "off",
					.what = "the key's former policy was deleted, and may have had no log" });
}

/* A search of all policies covers those that have a log now. */
void access_query_note_unlogged(struct access_query *query)
{
	static const char what[] = "the policy had no access log; set access_log in it";
	const struct cluster_map *map = query->map;

	for (const struct policy *policy = map->policies; policy < map->policies + map->policy_count; policy++) {
		const struct log_search search = { .query = query, .policy = policy->id };
		const struct policy *now = map_policy_by_name(query->session->map, policy->name);
		const uint64_t end_us = scope_end_us(&query->filter, policy->id);

		if (end_us == 0 || (query->filter.scope_count == 0 && (now == NULL || now->access_log_keep_s == 0)))
			continue;
		if (end_us != UINT64_MAX && is_expired(query, policy->id, ACCESS_LOG_KEEP_S_DEFAULT, end_us))
			continue;
		if (policy->access_log_keep_s == 0)
			add_gap(&search, (struct gap){ "off", what, policy->changed_us, 0 });
		for (const struct policy_version *old = map->versions; old < map->versions + map->version_count; old++)
			if (old->rules.id == policy->id && old->rules.access_log_keep_s == 0 &&
				!is_expired(query, policy->id, 0, old->until_us))
				add_gap(&search, (struct gap){ "off", what, old->since_us, old->until_us });
		note_forgotten(&search, policy);
	}
	note_deleted(query);
	free(query->starts);
	query->starts = NULL;
	query->start_count = 0;
	free(query->handovers);
	query->handovers = NULL;
	query->handover_count = 0;
}
