/* tools/cmd_proof.c: domctl audit proof and check. A proof is what every node's ledger says about the shard of one key:
 * those records, and of all others the digest, up to the head that the node has signed; with the records by which they
 * are judged. Who checks it needs the regions' authorities and no cluster. The key itself is not in it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/durable.h"
#include "policy/access/ledger_access.h"
#include "policy/ledger/backup.h"
#include "policy/ledger/encryption.h"
#include "policy/map/subject.h"
#include "tools/audit/cmd_audit.h"
#include "tools/audit/proof_scope.h"
#include "tools/audit/receipt_check.h"
#include "tools/cli/errors.h"
#include "tools/cli/form.h"
#include "tools/cli/output.h"
#include "tools/audit/stays.h"
#include "tools/cli/subject_home.h"
#include "tools/cli/wait.h"

/* --- proof ------------------------------------------------------------------------------------------- */

enum { PROOF_VERSION = 2 };   /* 2: names the nodes that it leaves out */
enum { SIGNING_WAIT_S = 25 }; /* A node signs new records within 15 s. */

struct proving {
	struct proof_scope scope;
	uint64_t upto;			     /* upto: sequence of the head */
	uint64_t policies[MAP_POLICIES_MAX]; /* the shard's, and those whose keys it took, or that took some of its */
	uint32_t policy_count;
	json_t *records;
};

static bool proves_policy(const struct proving *proving, uint64_t policy)
{
	for (uint32_t i = 0; i < proving->policy_count; i++) {
		if (proving->policies[i] == policy)
			return true;
	}
	return false;
}

static void prove_policy(struct proving *proving, uint64_t policy)
{
	if (policy != 0 && !proves_policy(proving, policy) && proving->policy_count < MAP_POLICIES_MAX)
		proving->policies[proving->policy_count++] = policy;
}

static void find_policies(void *arg, const struct chain *chain, const struct ledger_record *record,
	struct bytes encoded, const struct ledger_position *behind)
{
	struct proving *proving = arg;

	(void)encoded;
	(void)behind;
	if (proof_scope_shows(&proving->scope, chain, record))
		prove_policy(proving, record->policy);
}

static void prove_record(void *arg, const struct chain *chain, const struct ledger_record *record, struct bytes encoded,
	const struct ledger_position *behind)
{
	struct proving *proving = arg;
	bool shown = record->kind == LEDGER_STARTED || record->kind == LEDGER_CERTIFICATE ||
		     (record->kind == LEDGER_REGION && !ledger_access_decode(record, NULL) &&
			     !ledger_record_is_encryption(record)) ||
		     (record->kind == LEDGER_POLICY && proves_policy(proving, record->policy)) ||
		     (ledger_record_is_backup(record) && proves_policy(proving, record->first)) ||
		     proof_scope_shows(&proving->scope, chain, record);
	uint8_t digest[SHA256_SIZE];
	json_t *item;

	if (behind->sequence > proving->upto)
		return;
	item = json_object();
	sha256_of(encoded, digest);
	if (shown)
		set(item, "record", json_bytes_base64(encoded.data, encoded.size));
	else
		set(item, "digest", audit_hex(digest, sizeof(digest)));
	json_array_append_new(proving->records, item);
}

static json_t *node_proof(const struct audited *audited, struct proving *proving)
{
	json_t *item = json_object();

	proving->records = json_array();
	proving->upto = audited->head->head.at.sequence;
	set(item, "head", audit_head_item(audited->head));
	chain_records(&audited->chain, find_policies, proving);
	chain_records(&audited->chain, prove_record, proving);
	set(item, "place", json_string(audited->chain.place.text));
	set(item, "incarnation", json_id(audited->chain.incarnation));
	set(item, "records", proving->records);
	return item;
}

/* The node is gone, and what it recorded after `from_us` is not in the proof. */
static json_t *absent_node(const struct audited *audited)
{
	json_t *item = json_object();

	set(item, "place", json_string(audited->chain.place.text));
	set(item, "incarnation", json_id(audited->chain.incarnation));
	set(item, "gone_us", json_integer((json_int_t)audited->gone_us));
	set(item, "from_us", json_integer((json_int_t)audited->gap_from_us));
	return item;
}

static int write_proof(const struct invocation *invocation, json_t *proof)
{
	const char *path = flag_text(invocation, "file");
	FILE *file = path == NULL ? stdout : fopen(path, "we");
	bool written = file != NULL && json_dumpf(proof, file, JSON_COMPACT) == 0 && fputc('\n', file) != EOF;

	if (file != NULL && (path == NULL ? durable_flush(file, DURABLE_STDOUT) : durable_close(file, path)) != 0)
		written = false;
	if (written)
		return EXIT_OK;
	return fail(invocation, "DOM-D003", "cannot write the proof",
		"check that the directory exists, is writable and has free space", "%s",
		path == NULL ? "stdout" : path);
}

/* Returns a new array with the node's findings that touch the proof. */
static json_t *findings_in_scope(const struct proof_scope *scope, const struct audited *audited)
{
	json_t *findings = json_array(), *finding;
	size_t at;

	json_array_foreach(audited->chain.findings, at, finding)
	{
		if (proof_scope_touches(scope, finding))
			json_array_append(findings, finding);
	}
	return findings;
}

/* A proof ends at the signed heads. Returns a node where that would hide a finding, or NULL. */
static const struct audited *unsigned_finding(const struct proof_scope *scope, const struct auditing *auditing)
{
	for (uint32_t i = 0; i < auditing->count; i++) {
		const struct audited *audited = &auditing->at[i];
		const json_t *finding;
		size_t at;

		json_array_foreach(audited->chain.findings, at, finding)
		{
			if (audited->head != NULL && proof_scope_touches(scope, finding) &&
				field_u64(finding, "sequence") > audited->head->head.at.sequence)
				return audited;
		}
	}
	return NULL;
}

/* A new node can sign a head before its ledger has its certificate. A proof that ended there could not be verified. */
static bool has_usable_head(const struct audited *audited)
{
	const struct chain *chain = &audited->chain;

	return audited->head != NULL &&
	       (!audited->read || (chain->certificate_count > 0 &&
					  chain->certificates[0].since <= audited->head->head.at.sequence));
}

static int require_ledgers(const struct invocation *invocation, const struct auditing *auditing)
{
	for (uint32_t i = 0; i < auditing->count; i++) {
		const struct audited *audited = &auditing->at[i];

		if (audited->chain.broken)
			return fail(invocation, "DOM-L001",
				"cannot build a proof from a ledger that fails verification",
				"list the findings with `domctl audit verify`", "%s", audited->chain.place.text);
		if (audited->gone_us == 0 && (audited->has_gap || !has_usable_head(audited)))
			return fail(invocation, "DOM-L002", "a node's part of the proof is missing",
				"make sure every node is reachable; a new node takes up to 15 s to publish its first "
				"ledger head",
				"%s: %s", audited->chain.place.text,
				audited->has_gap ? audited->why : "meta has no ledger head for this node");
	}
	return EXIT_OK;
}

static void report_findings(const struct proof_scope *scope, const struct auditing *auditing)
{
	bool announced = false;

	for (uint32_t i = 0; i < auditing->count; i++) {
		json_t *findings = findings_in_scope(scope, &auditing->at[i]);

		if (!announced && json_array_size(findings) > 0)
			fputs("warning: these findings touch the key's shard and are part of the proof\n", stderr);
		announced = announced || json_array_size(findings) > 0;
		chain_print_findings(stderr, auditing->at[i].chain.place.text, findings);
		json_decref(findings);
	}
}

/* The part of a proof that is about one cluster. Nodes with gaps go into `absent`, which all parts share. */
static json_t *cluster_proof(
	const struct auditing *auditing, const struct map_shard *shard, struct proving *proving, json_t *absent)
{
	const struct cluster_map *map = auditing->map;
	json_t *proof = json_object(), *nodes = json_array();

	proving->policy_count = 0;
	prove_policy(proving, shard->policy);
	for (const struct audited *audited = auditing->at; audited < auditing->at + auditing->count; audited++) {
		if (audited->read && has_usable_head(audited) && audited->chain.unknown_ca_at == 0)
			json_array_append_new(nodes, node_proof(audited, proving));
		if (audited->has_gap || !has_usable_head(audited))
			json_array_append_new(absent, absent_node(audited));
	}
	set(proof, "cluster", json_string(map->name));
	set(proof, "cluster_id", audit_hex(map->cluster, sizeof(map->cluster)));
	set(proof, "shard", json_id(shard->id));
	set(proof, "policy", json_id(shard->policy));
	set(proof, "nodes", nodes);
	return proof;
}

/* The shard that had the key by the ancestor's last archived map, or NULL. A subject's home has the same name there. */
static const struct map_shard *ancestor_shard(const struct cluster_map *map, struct bytes key, const char *policy)
{
	const struct map_binding *binding = map != NULL ? map_binding_of(map, key) : NULL;

	if (binding == NULL)
		return NULL;
	if (binding->subject == SUBJECT_NONE)
		return map_shard_of(map, binding->policy, key);
	const struct policy *home = map_policy_by_name(map, policy);

	return home != NULL ? map_shard_of(map, home->id, key) : NULL;
}

/* Adds the ancestor's part to `parts`. Without a shard for the key, all its nodes are absent. */
static int prove_ancestor(const struct invocation *invocation, struct auditing *ancestor, const struct map_shard *shard,
	json_t *parts, json_t *absent)
{
	static struct proving proving;
	const int code = require_ledgers(invocation, ancestor);

	if (code == EXIT_OK && shard != NULL) {
		proof_scope_build(&proving.scope, ancestor, shard->id);
		json_array_append_new(parts, cluster_proof(ancestor, shard, &proving, absent));
		report_findings(&proving.scope, ancestor);
		proof_scope_free(&proving.scope);
	}
	for (uint32_t i = 0; i < ancestor->count && shard == NULL; i++) {
		struct audited *audited = &ancestor->at[i];

		audited->has_gap = true;
		audited->gap_from_us = 0;
		if (audited->read)
			snprintf(audited->why, sizeof(audited->why), "restored: its last map has no shard for the key");
		json_array_append_new(absent, absent_node(audited));
	}
	return code;
}

/* The shards that a proof is about: one, or the key's shard in each home that its subject can have. */
struct coverage {
	const struct map_shard *shards[SUBJECT_HOMES_MAX];
	unsigned count;
	const char *homes; /* A name in `home_notes`; NULL if the key has no subject. */
};

static const struct {
	const char *homes, *note;
} home_notes[] = {
	{ "current", "The proof covers the subject's current home, and none that it had before." },
	{ "named", "The proof covers one home, which its maker named. The subject may have had others." },
	{ "all", "The proof covers every home that the subject can have, and does not say which of them it had." },
};

static void print_home_note(FILE *out, const char *homes)
{
	for (size_t i = 0; homes != NULL && i < sizeof(home_notes) / sizeof(home_notes[0]); i++)
		if (strcmp(home_notes[i].homes, homes) == 0)
			fprintf(out, "%s\n", home_notes[i].note);
}

/* An auditor cannot look up a home, and an erased subject has none. Their proofs cover all homes. */
static int find_coverage(const struct session *session, struct bytes key, struct coverage *coverage)
{
	const struct policy *home;
	struct subject subject;
	const bool has_subject = subject_of_key(session->map, key, &subject) == SUBJECT_KEY_USER;

	*coverage = (struct coverage){ .count = 1, .homes = has_subject ? "named" : NULL };
	if (!has_subject || flag_given(session->invocation, "home"))
		return subject_home_shard(session, key, &coverage->shards[0]);
	int code = subject_home_if_permitted(session, key, &home);

	coverage->homes = home != NULL ? "current" : "all";
	coverage->count = home != NULL ? 1 : subject.binding->among_count;
	for (unsigned i = 0; i < coverage->count && code == EXIT_OK; i++) {
		const uint64_t policy = home != NULL ? home->id : subject.binding->among[i];

		coverage->shards[i] = map_shard_of(session->map, policy, key);
		code = subject_home_check_placed(
			session, map_policy_find(session->map, policy), "the key has no shard");
	}
	return code;
}

/* The first shard's part is the proof itself. All other parts go into "ancestors", which every release checks. */
static int prove_shard(const struct invocation *invocation, const struct auditing *auditing,
	const struct map_shard *shard, struct bytes key, json_t *proof)
{
	static struct proving proving;
	const char *policy = map_policy_find(auditing->map, shard->policy)->name;
	const bool first = json_object_get(proof, "nodes") == NULL;
	json_t *absent = first ? json_incref(json_object_get(proof, "absent")) : json_array(); /* The same for all. */
	json_t *parts = json_object_get(proof, "ancestors");
	int code = EXIT_OK;

	proof_scope_build(&proving.scope, auditing, shard->id);
	json_t *own = cluster_proof(auditing, shard, &proving, absent);

	report_findings(&proving.scope, auditing);
	proof_scope_free(&proving.scope);
	if (first)
		json_object_update(proof, own);
	else
		json_array_append(parts, own);
	for (struct auditing *ancestor = auditing->next; ancestor != NULL && code == EXIT_OK;
		ancestor = ancestor->next) {
		const struct map_shard *earlier = ancestor_shard(ancestor->map, key, policy);

		if (first || earlier != NULL)
			code = prove_ancestor(invocation, ancestor, earlier, parts, absent);
	}
	json_decref(own);
	json_decref(absent);
	return code;
}

static int export_proof(const struct invocation *invocation, const struct auditing *auditing,
	const struct coverage *coverage, struct bytes key)
{
	json_t *proof =
		json_pack("{ss si s[] s[]}", "kind", "ResidencyProof", "v", PROOF_VERSION, "absent", "ancestors");
	int code = EXIT_OK;

	if (coverage->homes != NULL)
		set(proof, "homes", json_string(coverage->homes));
	for (unsigned i = 0; i < coverage->count && code == EXIT_OK; i++)
		code = prove_shard(invocation, auditing, coverage->shards[i], key, proof);
	if (code == EXIT_OK)
		code = write_proof(invocation, proof);
	json_decref(proof);
	if (code != EXIT_OK)
		return code;
	if (!invocation->quiet && !flag_given(invocation, "home"))
		print_home_note(stderr, coverage->homes);
	return auditing_report_gaps(invocation, auditing, AUDIT_HOLES_OF_RESTORES);
}

/* If *may_wait is set on entry, it stays set when the proof has to wait for a node to sign a finding. */
static int prove(const struct invocation *invocation, struct auditing *auditing, struct bytes key, bool *may_wait)
{
	const struct audited *lagging = NULL;
	struct coverage coverage;
	int code = find_coverage(&auditing->session, key, &coverage);

	if (code != EXIT_OK)
		return code;
	for (unsigned i = 0; i < coverage.count; i++)
		if (coverage.shards[i] == NULL)
			return fail(invocation, "DOM-R001", "no binding covers the key",
				"see the bound prefixes with `domctl binding list`", NULL);
	code = require_ledgers(invocation, auditing);
	if (code != EXIT_OK)
		return code;
	for (unsigned i = 0; i < coverage.count && lagging == NULL; i++) {
		struct proof_scope scope;

		proof_scope_build(&scope, auditing, coverage.shards[i]->id);
		lagging = unsigned_finding(&scope, auditing);
		proof_scope_free(&scope);
	}
	*may_wait = *may_wait && lagging != NULL && lagging->gone_us == 0;
	if (lagging == NULL)
		code = export_proof(invocation, auditing, &coverage, key);
	else if (!*may_wait)
		code = fail(invocation, "DOM-L002", "a finding about the key's shard is not signed yet",
			"check that the node can reach meta; for a decommissioned node, leave out its ledger", "%s",
			lagging->chain.place.text);
	return code;
}

int run_audit_proof(const struct invocation *invocation)
{
	static struct auditing auditing;
	struct owned_bytes key;
	int code = argument_key(invocation, invocation->arguments[0], &key);

	if (code != EXIT_OK)
		return code;
	struct wait wait = wait_begin_counted(invocation, SIGNING_WAIT_S, 1000);
	bool may_wait;

	do {
		may_wait = !wait_expired(&wait);
		wait_end(&wait);
		code = auditing_begin(invocation, &auditing, AUDIT_CLUSTER_AND_FILES);
		if (code == EXIT_OK)
			code = prove(invocation, &auditing, owned(&key), &may_wait);
		auditing_end(&auditing);
	} while (code == EXIT_OK && may_wait && wait_for(&wait, "a node to sign a finding"));
	free(key.data);
	return code;
}

/* --- check ------------------------------------------------------------------------------------------- */

struct checking {
	const struct trusted *trusted;
	uint8_t cluster[16];
	uint64_t shard, policy;
	json_t *items;
	json_t *backups; /* One item for each place to which the policy was backed up. */
	size_t findings, nodes;
	bool broken; /* Some node's records are not authentic. */
};

static void note_backup(const struct checking *checking, const struct ledger_record *record)
{
	json_t *item, *from = json_time_us(record->time_us);
	size_t at;

	json_array_foreach(checking->backups, at, item)
	{
		if (strcmp(field_text(item, "place"), record->place.text) != 0)
			continue;
		if (json_is_string(from) && strcmp(json_string_value(from), field_text(item, "from")) < 0)
			json_object_set(item, "from", from);
		json_decref(from);
		return;
	}
	json_array_append_new(checking->backups,
		json_pack("{ss sn so sn sn sn s[] si sb}", "place", record->place.text, "replica", "from", from,
			"until", "purged", "left_out", "findings", "finding_count", 0, "backup", true));
}

/* One record, shown or by its digest. False: the proof is not one. */
static bool check_record(const struct checking *checking, const json_t *item, struct chain *chain, struct stays *stays)
{
	struct ledger_position behind = chain->at;
	struct ledger_record record;
	struct owned_bytes encoded = { 0 };
	uint8_t digest[SHA256_SIZE];
	const char *why;
	bool shown = json_object_get(item, "record") != NULL, good;

	if (!shown) {
		if (!audit_unhex(field_text(item, "digest"), digest, sizeof(digest)))
			return false;
		ledger_advance(&behind, digest);
		chain_take(chain, checking->trusted, NULL, &behind);
		return true;
	}
	good = form_decode(FORM_BASE64, field_text(item, "record"), &encoded, &why) &&
	       ledger_record_decode(owned(&encoded), &record) == STATUS_OK && record.sequence == behind.sequence + 1;
	if (good) {
		sha256_of(owned(&encoded), digest);
		ledger_advance(&behind, digest);
		chain_take(chain, checking->trusted, &record, &behind);
		if (record.shard == checking->shard)
			stays_take(stays, &record);
		if (ledger_record_is_backup(&record) && record.kind == LEDGER_KEYS_SENT &&
			record.first == checking->policy)
			note_backup(checking, &record);
	}
	free(encoded.data);
	return good;
}

/* A copy that was at the node; NULL: there was none. */
static void add_stay(struct checking *checking, const struct chain *chain, const struct stay *stay)
{
	json_t *item = json_object();

	set(item, "place", json_string(chain->place.text));
	set(item, "replica", stay == NULL ? json_null() : json_id(stay->replica));
	set(item, "from", json_time_us(stay == NULL ? 0 : stay->created_us));
	set(item, "until", json_time_us(stay == NULL ? 0 : stay->removed_us));
	set(item, "purged", json_time_us(stay == NULL ? 0 : stay->purged_us));
	set(item, "left_out", json_null());
	set(item, "findings", json_incref(chain->findings));
	set(item, "finding_count", json_integer((json_int_t)json_array_size(chain->findings)));
	json_array_append_new(checking->items, item);
}

static void add_stays(struct checking *checking, const struct chain *chain, const struct stays *stays)
{
	bool any = false;

	for (size_t i = 0; i < stays->count; i++) {
		if (stays->at[i].witness)
			continue;
		add_stay(checking, chain, &stays->at[i]);
		any = true;
	}
	if (!any)
		add_stay(checking, chain, NULL);
	checking->findings += json_array_size(chain->findings);
	checking->broken |= chain->broken;
}

/* Left out, for it was decommissioned. */
static bool add_absent(struct checking *checking, const json_t *node)
{
	struct place place;
	json_t *item;

	if (!place_parse(field_text(node, "place"), &place, NULL) || field_u64(node, "gone_us") == 0)
		return false;
	item = json_object();
	set(item, "place", json_string(place.text));
	set(item, "replica", json_null());
	set(item, "from", json_time_us(field_u64(node, "from_us")));
	set(item, "until", json_null());
	set(item, "purged", json_null());
	set(item, "left_out", json_time_us(field_u64(node, "gone_us")));
	set(item, "findings", json_array());
	set(item, "finding_count", json_integer(0));
	json_array_append_new(checking->items, item);
	return true;
}

static bool check_node(struct checking *checking, const json_t *node)
{
	const json_t *records = json_object_get(node, "records"), *item;
	struct stays stays = { 0 };
	struct kept_head kept;
	struct place place;
	struct chain chain;
	uint8_t cluster[16];
	bool good = place_parse(field_text(node, "place"), &place, NULL) && place_depth(&place) > 2 &&
		    json_is_array(records) && audit_head_read(json_object_get(node, "head"), &kept) &&
		    kept.head.at.sequence == json_array_size(records) && kept.head.at.sequence > 0;
	size_t at;

	if (!good)
		return false;
	chain_init(&chain);
	chain_begin(&chain, field_u64(node, "incarnation"), &place);
	json_array_foreach(records, at, item) good = good && check_record(checking, item, &chain, &stays);
	if (good) {
		chain.read_us = kept.head.time_us; /* A purge that was overdue when the head was signed is a finding. */
		chain_end(&chain);
		chain_judge_head(&chain, &kept);
		if (audit_node(chain.audit, cluster) == 0 || memcmp(cluster, checking->cluster, sizeof(cluster)) != 0)
			chain_find(&chain, 0, "identity", "this ledger belongs to another cluster");
		add_stays(checking, &chain, &stays);
	}
	stays_free(&stays);
	chain_free(&chain);
	return good;
}

static bool check_cluster(struct checking *checking, const json_t *part)
{
	const json_t *nodes = json_object_get(part, "nodes");
	bool good = audit_unhex(field_text(part, "cluster_id"), checking->cluster, sizeof(checking->cluster));

	checking->shard = field_u64(part, "shard");
	checking->policy = field_u64(part, "policy");
	checking->nodes += json_array_size(nodes);
	for (size_t i = 0; i < json_array_size(nodes) && good; i++)
		good = check_node(checking, json_array_get(nodes, i));
	return good;
}

/* The items of one node share its array of findings. */
static void print_findings(const json_t *items)
{
	const json_t *printed = NULL, *item;
	size_t at;

	json_array_foreach(items, at, item)
	{
		json_t *findings = json_object_get(item, "findings");

		if (findings != printed)
			chain_print_findings(stdout, field_text(item, "place"), findings);
		printed = findings;
	}
}

static int judge_proof(const struct invocation *invocation, const json_t *proof, struct checking *checking)
{
	static const struct column columns[] = { { .title = "PLACE", .field = "place" },
		{ .title = "REPLICA", .field = "replica", .right = true }, { .title = "FROM", .field = "from" },
		{ .title = "UNTIL", .field = "until" }, { .title = "PURGED", .field = "purged", .wide = true },
		{ .title = "FINDINGS", .field = "finding_count", .right = true },
		{ .title = "LEFT OUT", .field = "left_out" }, { 0 } };
	const json_t *nodes = json_object_get(proof, "nodes"), *absent = json_object_get(proof, "absent"), *node;
	const char *first = "";
	size_t at;
	bool good = strcmp(field_text(proof, "kind"), "ResidencyProof") == 0 && json_array_size(nodes) > 0;

	if (good && field_u64(proof, "v") != PROOF_VERSION)
		return fail(invocation, "DOM-D003", "unsupported proof version",
			"check it with the domctl version that created it, or a newer one", "v %llu",
			(unsigned long long)field_u64(proof, "v"));
	good = good && check_cluster(checking, proof);
	json_array_foreach(json_object_get(proof, "ancestors"), at, node) good = good && check_cluster(checking, node);
	good = good && json_is_array(absent);
	json_array_foreach(absent, at, node) good = good && add_absent(checking, node);
	if (!good)
		return fail(invocation, "DOM-L001", "the file is not a well-formed residency proof",
			"create one with `domctl audit proof KEY --file FILE`", "%s", invocation->arguments[0]);
	json_array_foreach(checking->items, at, node)
	{
		const json_t *findings = json_object_get(node, "findings");

		if (json_array_size(findings) > 0 && first[0] == '\0')
			first = field_text(json_array_get(findings, 0), "what");
	}
	const bool table = invocation->output == OUTPUT_TABLE || invocation->output == OUTPUT_WIDE;
	if (!table)
		json_array_extend(checking->items, checking->backups);
	output_items(
		invocation, "ProofCheck", field_text(proof, "cluster"), json_incref(checking->items), columns, "place");
	for (at = 0; table && at < json_array_size(checking->backups); at++)
		printf("The policy has been backed up to %s since %s.\n",
			field_text(json_array_get(checking->backups, at), "place"),
			field_text(json_array_get(checking->backups, at), "from"));
	if (table) {
		print_home_note(stdout, field_text(proof, "homes"));
		print_findings(checking->items);
	}
	if (checking->broken)
		return fail(invocation, "DOM-L001", "the proof failed verification", NULL, "%s", first);
	if (checking->findings > 0)
		return fail(invocation, "DOM-L001", "the proof is authentic and has findings",
			"`domctl help DOM-L001` explains each kind", "%zu finding%s, such as: %s", checking->findings,
			checking->findings == 1 ? "" : "s", first);
	if (json_array_size(absent) > 0)
		return fail(invocation, "DOM-L002",
			"the proof is valid but omits decommissioned nodes, or nodes that were lost before a restore",
			"create it again with their ledger files: `domctl audit proof KEY LEDGER...`", "%zu of %zu",
			json_array_size(absent), json_array_size(absent) + checking->nodes);
	return EXIT_OK;
}

int run_audit_check(const struct invocation *invocation)
{
	struct trusted trusted;
	struct checking checking = { .trusted = &trusted };
	json_error_t error;
	json_t *proof = json_load_file(invocation->arguments[0], JSON_REJECT_DUPLICATES, &error);
	int code;

	if (proof == NULL)
		return fail(invocation, "DOM-D003", "cannot read the proof", NULL, "%s: %s", invocation->arguments[0],
			error.text);
	if (receipt_wanted(invocation, proof)) {
		code = receipt_check(invocation, proof);
		json_decref(proof);
		return code;
	}
	code = audit_trust(invocation, &trusted);
	if (code == EXIT_OK) {
		checking.items = json_array();
		checking.backups = json_array();
		code = judge_proof(invocation, proof, &checking);
		json_decref(checking.items);
		json_decref(checking.backups);
		trusted_free(&trusted);
	}
	json_decref(proof);
	return code;
}
