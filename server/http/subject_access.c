/* /v1/subject-access/NAME: who accessed a subject, from the access logs of its possible homes.
 *
 * The viewer is where this node is. A log is searched only if that place may store and read its policy, which the log's
 * node checks too. Readers are shown only if that also holds for the current home. Moves are not limited so, because
 * only the home that a subject leaves records one. Nodes are searched at once, each one segment at a time.
 * The archives of decommissioned nodes are searched meanwhile, one after the other. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/time_units.h"
#include "base/units.h"
#include "client/admin.h"
#include "client/embed.h"
#include "client/subject/subject.h"
#include "client/view/json.h"
#include "client/view/judge.h"
#include "client/view/subject_access.h"
#include "policy/access_log/archive.h"
#include "policy/access_log/find.h"
#include "policy/backup/users.h"
#include "policy/map/subject.h"
#include "policy/map/versions.h"
#include "server/http/http_internal.h"

enum { SEARCHES_MAX = 4, ASK_TIMEOUT_MS = 5000, SEARCH_TIMEOUT_MS = 30000, DAYS_DEFAULT = 30, DAYS_MAX = 36500 };

/* The search of one node's logs. */
struct node_search {
	struct search *search;
	uint64_t node;
	struct place place;
	unsigned home;	   /* Position in search.policies of the log that is being searched. */
	uint64_t sequence; /* As in struct log_find. */
	dom_call *call;
};

/* The search of decommissioned nodes' archives. It tries each target through each node that uses it, until one has the
 * log. */
struct archive_search {
	uint64_t former; /* ID of the node whose archive is being searched. They are taken by rising ID. */
	struct place place;
	uint64_t gone_us;
	unsigned home; /* As in struct node_search. */
	uint64_t sequence;
	uint32_t target, reader; /* Positions in the map. */
	dom_call *call;
};

struct search {
	struct http *http;
	struct visit *visit;
	dom_call *lookup; /* Of the subject's home. */
	uint64_t subject, since_us, deadline_ns;
	uint64_t policies[SUBJECT_HOMES_MAX]; /* Whose logs are searched. */
	unsigned policy_count;
	struct node_search *nodes;
	uint32_t node_count, open;     /* `open` nodes have logs left. */
	struct archive_search archive; /* It counts in `open`. */
	struct subject_access *found;
	size_t name_size;
	uint8_t name[KEY_SIZE_MAX];
};

static const struct cluster_map *map_of(const struct http *http)
{
	return http->sources.map(http->sources.arg);
}

static void search_free(void *arg)
{
	struct search *search = arg;

	for (uint32_t i = 0; i < search->node_count; i++)
		dom_call_free(search->nodes[i].call);
	dom_call_free(search->archive.call);
	dom_call_free(search->lookup);
	subject_access_free(search->found);
	search->http->searches--;
	free(search->nodes);
	free(search);
}

static void refuse_busy(struct http *http, struct visit *visit, const char *why)
{
	http_refuse(http, visit, 503, "DOM-Q004", "the node is busy", why, "try again");
}

/* --- searching ------------------------------------------------------------------------------------------- */

static void end_node(struct search *search)
{
	if (--search->open > 0)
		return;
	http_answer_json(search->http, search->visit, 200,
		json_envelope("SubjectAccess", map_of(search->http)->name,
			json_pack("[o]", subject_access_item(search->found, search->since_us))));
	search_free(search);
}

static void on_found(dom_call *call, void *arg);

/* Asks for the next segment, of this log or a later one. */
static void search_on(struct node_search *at)
{
	struct search *search = at->search;
	const struct cluster_map *map = map_of(search->http);

	for (; at->home < search->policy_count; at->home++, at->sequence = 1) {
		const struct log_find find = { search->policies[at->home], at->sequence, search->since_us,
			search->subject };
		const struct policy *policy = map_policy_find(map, find.policy);
		uint8_t body[LOG_FIND_SIZE];

		if (policy == NULL || !access_log_is_kept_at(map, policy, &at->place))
			continue;
		if (clock_boot_ns() < search->deadline_ns)
			at->call = client_admin(search->http->client, at->node, LOG_FIND_VERB,
				log_find_encode(&find, body), ASK_TIMEOUT_MS);
		if (at->call != NULL) {
			dom_call_on_done(at->call, on_found, at);
			return;
		}
		subject_access_gap(search->found, map, (struct access_log_id){ find.policy, &at->place }, "unfinished",
			"the newest records were not reached in time; search fewer days");
	}
	end_node(search);
}

static void on_found(dom_call *call, void *arg)
{
	struct node_search *at = arg;
	struct search *search = at->search;
	const struct cluster_map *map = map_of(search->http);
	const struct access_log_id log = { search->policies[at->home], &at->place };
	const dom_bytes answer = dom_call_value(call, 0);
	uint64_t next = 0;

	if (dom_call_status(call) != DOM_OK)
		subject_access_gap(search->found, map, log, "unreachable", dom_call_message(call));
	else if (!subject_access_take(search->found, map, log, bytes_of(answer.data, answer.size), &next))
		next = 0;
	dom_call_free(call);
	at->call = NULL;
	at->home += next == 0;
	at->sequence = next == 0 ? 1 : next;
	search_on(at);
}

/* --- archives -------------------------------------------------------------------------------------------- */

static void on_archived(dom_call *call, void *arg);

/* False if no node that left within the period remains. */
static bool take_next_former(struct search *search)
{
	const struct cluster_map *map = map_of(search->http);
	const struct map_former *next = NULL;

	for (const struct map_former *at = map->formers; at < map->formers + map->former_count; at++)
		if (at->id > search->archive.former && at->gone_us > search->since_us &&
			(next == NULL || at->id < next->id))
			next = at;
	if (next != NULL)
		search->archive = (struct archive_search){
			.former = next->id, .place = next->place, .gone_us = next->gone_us, .sequence = 1
		};
	return next != NULL;
}

/* Records after `through_us` were not archived, or could not be read. */
static void end_archived_log(struct search *search, uint64_t through_us, const char *what)
{
	struct archive_search *at = &search->archive;

	if (through_us < at->gone_us)
		subject_access_retired(search->found, map_of(search->http),
			(struct access_log_id){ search->policies[at->home], &at->place }, through_us, at->gone_us,
			what);
	at->home++;
	at->sequence = 1;
	at->target = at->reader = 0;
}

/* False if no target is left to try. */
static bool ask_archive(struct search *search, const struct policy *policy)
{
	const struct cluster_map *map = map_of(search->http);
	struct archive_search *at = &search->archive;

	for (; at->target < map->backup.target_count; at->target++, at->reader = 0) {
		const struct backup_target *target = &map->backup.targets[at->target];
		struct log_archive_request request = { .target = target->id,
			.node = at->former,
			.policy = policy->id,
			.sequence = at->sequence,
			.since_us = search->since_us };
		uint8_t body[2 * sizeof(request)];
		struct packer packer;

		while (at->reader < map->node_count &&
			!(access_log_is_kept_at(map, policy, &map->nodes[at->reader].place) &&
				backup_target_used_by(map, target, &map->nodes[at->reader])))
			at->reader++;
		if (at->reader >= map->node_count || !backup_target_may_hold(map, policy->id, target->id))
			continue;
		memcpy(request.cluster, map->cluster, sizeof(request.cluster));
		memcpy(request.policy_name, policy->name, sizeof(request.policy_name));
		pack_init(&packer, body, sizeof(body));
		pack_u64(&packer, search->subject);
		log_archive_request_encode(&request, &packer);
		at->call = client_admin(search->http->client, map->nodes[at->reader].id, LOG_FIND_ARCHIVED_VERB,
			pack_result(&packer), ASK_TIMEOUT_MS);
		if (at->call != NULL)
			dom_call_on_done(at->call, on_archived, search);
		return at->call != NULL;
	}
	return false;
}

static void search_archives(struct search *search)
{
	const struct cluster_map *map = map_of(search->http);
	struct archive_search *at = &search->archive;

	while ((at->former != 0 && at->home < search->policy_count) || take_next_former(search)) {
		if (at->home == search->policy_count)
			continue;
		const struct policy *policy = map_policy_find(map, search->policies[at->home]);
		struct site site;

		/* The tags of a removed region are not known. */
		if (policy == NULL || (map_site(map, &at->place, &site) && !policy_may_have_stored(map, policy, &site)))
			end_archived_log(search, at->gone_us, NULL);
		else if (clock_boot_ns() < search->deadline_ns && ask_archive(search, policy))
			return;
		else
			end_archived_log(search, 0, "no backup target gave the node's archived log");
	}
	end_node(search);
}

static void on_archived(dom_call *call, void *arg)
{
	struct search *search = arg;
	struct archive_search *at = &search->archive;
	const struct access_log_id log = { search->policies[at->home], &at->place };
	const dom_bytes reply = dom_call_status(call) == DOM_OK ? dom_call_value(call, 0) : (dom_bytes){ 0 };
	struct unpacker answer;
	uint64_t next;

	unpack_init(&answer, bytes_of(reply.data, reply.size));
	const enum status status = reply.size > 0 ? (enum status)unpack_u8(&answer) : STATUS_CANNOT_CONNECT;

	if (status == STATUS_OK) {
		const uint64_t through_us = unpack_u64(&answer);

		if (!subject_access_take(search->found, map_of(search->http), log,
			    unpack_raw(&answer, answer.size - answer.at), &next))
			end_archived_log(search, at->gone_us, NULL);
		else if (next == 0)
			end_archived_log(search, through_us, "the node had not archived these records");
		else
			at->sequence = next;
	} else if (status == STATUS_NOT_FOUND) {
		at->target++;
		at->reader = 0;
	} else {
		at->reader++;
	}
	dom_call_free(call);
	at->call = NULL;
	search_archives(search);
}

/* --- what this place may see ----------------------------------------------------------------------------- */

/* Why the policy's log is not shown at this node's place, or at a proxy's, in `judgement`. False if it is. */
static bool is_withheld(const struct search *search, const struct policy *policy, struct judgement *judgement)
{
	const struct http *http = search->http;
	const struct visitor *visitor = visit_visitor(search->visit);
	struct site site;

	judgement->code = NULL;
	if (map_site(map_of(http), &http->place, &site))
		judge_policy(policy, &site, false, judgement);
	if (judgement->code == NULL && visitor->certified && map_site(map_of(http), &visitor->place, &site))
		judge_policy(policy, &site, false, judgement);
	if (judgement->code == NULL && !access_log_is_kept_at(map_of(http), policy, &http->place)) {
		judgement->code = "DOM-R002";
		snprintf(judgement->reason, sizeof(judgement->reason),
			"the access log of policy %s stays where its data may be stored, and this node is at %s",
			policy->name, http->place.text);
	}
	return judgement->code != NULL;
}

static void choose_logs(struct search *search, const struct map_binding *binding)
{
	const struct cluster_map *map = map_of(search->http);
	struct judgement judgement;

	for (unsigned i = 0; i < binding->among_count; i++) {
		const struct policy *policy = map_policy_find(map, binding->among[i]);
		const struct access_log_id log = { .policy = binding->among[i] };

		if (policy == NULL)
			continue;
		if (is_withheld(search, policy, &judgement)) {
			subject_access_gap(search->found, map, log, "withheld", judgement.reason);
			continue;
		}
		if (policy->access_log_keep_s == 0)
			subject_access_gap(
				search->found, map, log, "off", "the policy has no access log; set access_log in it");
		search->policies[search->policy_count++] = policy->id;
	}
}

static void search_nodes(struct search *search, const struct subject *subject)
{
	const struct cluster_map *map = map_of(search->http);

	search->nodes = calloc(map->node_count + 1, sizeof(*search->nodes));
	if (search->nodes == NULL) {
		refuse_busy(search->http, search->visit, "it is out of memory");
		search_free(search);
		return;
	}
	choose_logs(search, subject->binding);
	subject_access_note_map(
		search->found, map, subject->binding, bytes_of(search->name, search->name_size), search->since_us);
	search->subject = subject->hash.low;
	search->node_count = map->node_count;
	for (uint32_t i = 0; i < map->node_count; i++)
		search->nodes[i] = (struct node_search){
			.search = search, .node = map->nodes[i].id, .place = map->nodes[i].place, .sequence = 1
		};
	search->open = search->node_count + 2; /* A node may end at once, and must not end the search. */
	for (uint32_t i = 0; i < search->node_count; i++)
		search_on(&search->nodes[i]);
	search_archives(search);
	end_node(search);
}

static void refuse_name(struct http *http, struct visit *visit, const char *why)
{
	http_refuse(http, visit, 400, "DOM-K004", "invalid subject", why, "see docs/guides/subjects.md");
}

/* A subject without a home may have been erased, which the logs then show. */
static void on_home(dom_call *call, void *arg)
{
	struct search *search = arg;
	struct http *http = search->http;
	const struct bytes name = bytes_of(search->name, search->name_size);
	const struct policy *home = map_policy_by_name(map_of(http), dom_call_home(call, 0));
	struct judgement judgement;
	struct subject subject;

	if (dom_call_status(call) != DOM_OK && dom_call_status(call) != DOM_NOT_FOUND) {
		kv_refuse(http, search->visit, call, name, false);
	} else if (subject_of_key(map_of(http), name, &subject) != SUBJECT_KEY_USER ||
		   (dom_call_status(call) == DOM_OK && home == NULL)) {
		refuse_busy(http, search->visit, "the rules changed during the request");
	} else {
		if (home != NULL && is_withheld(search, home, &judgement))
			subject_access_withhold_readers(search->found,
				http_error(judgement.code, "refused by a residency rule", judgement.reason,
					"ask a node in a region that may store and read the subject's home"));
		search_nodes(search, &subject);
		return;
	}
	search_free(search);
}

/* False: the request was refused. */
static bool read_request(const struct http_request *request, struct search *search)
{
	const size_t begin = strlen(HTTP_SUBJECT_ACCESS_PATH);
	const struct bytes path = bytes_of((const char *)request->path.data + begin, request->path.size - begin);
	const uint64_t now_us = clock_wall_us(), day_us = 86400ULL * 1000000;
	uint64_t days = DAYS_DEFAULT;
	struct subject subject;
	char text[8];

	if (!http_decode(path, false, search->name, sizeof(search->name), &search->name_size) ||
		search->name_size == 0) {
		refuse_name(search->http, search->visit, kv_key_error(path, search->name_size));
		return false;
	}
	if (!http_parameter_text(request, "days", text, sizeof(text)) || (text[0] != '\0' && !parse_u64(text, &days)) ||
		days < 1 || days > DAYS_MAX) {
		http_refuse(search->http, search->visit, 400, "DOM-H002", "invalid request",
			"`days` must be between 1 and 36500", "see docs/guides/http.md");
		return false;
	}
	search->since_us = days * day_us < now_us ? now_us - days * day_us : 0;
	const struct bytes name = bytes_of(search->name, search->name_size);
	if (!auth_allows_reading_subject(search->http, search->visit, name))
		return false;
	if (subject_of_key(map_of(search->http), name, &subject) != SUBJECT_KEY_USER)
		refuse_name(search->http, search->visit, "no subject binding covers this name");
	else if (client_embed_subject(search->http->client, name, NULL) != CLIENT_SUBJECT_NAME)
		/* A grant on one key must not reveal who read the others. */
		refuse_name(search->http, search->visit, "it is a key of a subject, not the subject's name");
	else
		return true;
	return false;
}

void subject_access_serve(struct http *http, struct visit *visit, const struct http_request *request)
{
	struct search *search = http->searches < SEARCHES_MAX ? calloc(1, sizeof(*search)) : NULL;
	dom_options options = DOM_OPTIONS;

	if (search == NULL) {
		refuse_busy(http, visit, "too many searches of the access logs are running");
		return;
	}
	http->searches++;
	search->http = http;
	search->visit = visit;
	if (!read_request(request, search)) {
		search_free(search);
		return;
	}
	options.actor = &visit_visitor(visit)->actor;
	options.read_for = visit_visitor(visit)->certified ? visit_visitor(visit)->place.text : NULL;
	options.timeout_ms = ASK_TIMEOUT_MS;
	search->deadline_ns = clock_boot_ns() + SEARCH_TIMEOUT_MS * MS_NS;
	search->found = subject_access_new();
	if (search->found != NULL)
		search->lookup =
			client_find_subject(http->client, (dom_bytes){ search->name, search->name_size }, &options);
	if (search->lookup == NULL) {
		refuse_busy(http, visit, "it is out of memory");
		search_free(search);
		return;
	}
	visit_on_left(visit, search_free, search);
	dom_call_on_done(search->lookup, on_home, search);
}
