/* See policy/ledger/audit.h. */
#include "policy/ledger/audit.h"

#include <assert.h>
#include <string.h>

#include "policy/access/ledger_access.h"
#include "policy/ledger/backup.h"
#include "policy/ledger/encryption.h"

enum { AUDIT_REGIONS_MAX = 4 * MAP_REGIONS_MAX }; /* with those that have gone */

struct audited_region {
	struct site site;
	uint8_t pinned[2][SHA256_SIZE]; /* of the authority in force and its successor; all 0: none */
};

struct audit {
	audit_fn *fn;
	void *arg;
	struct place place;
	uint64_t node;
	uint64_t last_us; /* of the last record */
	uint64_t gap_end; /* Sequence of the last gap record; consecutive ones make one finding. */
	uint8_t cluster[16];
	uint32_t region_count, policy_count, policy_capacity, replica_count;
	struct audited_region regions[AUDIT_REGIONS_MAX]; /* no two contain one another: the older of such has gone */
	struct audit_replica replicas[MAP_SHARDS_MAX];
	struct audit_policy policies[]; /* Includes deleted policies, since the ledger does not record a deletion. */
};

const char *audit_kind_name(enum audit_kind kind)
{
	switch (kind) {
	case AUDIT_IDENTITY:
		return "identity";
	case AUDIT_NO_REGION:
		return "no-region";
	case AUDIT_RULES:
		return "rules";
	case AUDIT_NO_RULES:
		return "no-rules";
	case AUDIT_AGAINST_RULES:
		return "against-rules";
	case AUDIT_UNRECORDED:
		return "unrecorded";
	case AUDIT_ORDER:
		return "order";
	case AUDIT_TOO_MANY:
		return "too-many";
	case AUDIT_LATE:
		return "late";
	case AUDIT_AUTHORITY:
		return "authority";
	case AUDIT_GAP:
		return "gap";
	}
	return "?";
}

static size_t size_with(size_t policies)
{
	return sizeof(struct audit) + policies * sizeof(struct audit_policy);
}

size_t audit_size(void)
{
	return size_with(MAP_POLICIES_MAX);
}

size_t audit_size_needed(const struct audit *audit)
{
	return audit->policy_count < audit->policy_capacity ? 0 : size_with(audit->policy_capacity + MAP_POLICIES_MAX);
}

struct audit *audit_grown(void *memory)
{
	struct audit *audit = memory;
	audit->policy_capacity += MAP_POLICIES_MAX;
	return audit;
}

struct audit *audit_init(void *memory, const struct place *place, audit_fn *fn, void *arg)
{
	struct audit *audit = memory;
	audit->fn = fn;
	audit->arg = arg;
	audit->place = *place;
	audit->node = audit->last_us = audit->gap_end = 0;
	memset(audit->cluster, 0, sizeof(audit->cluster));
	audit->region_count = audit->policy_count = audit->replica_count = 0;
	audit->policy_capacity = MAP_POLICIES_MAX;
	return audit;
}

static void find(struct audit *audit, enum audit_kind kind, const struct ledger_record *record, const char *what)
{
	struct audit_finding finding = { .kind = kind, .what = what, .record = record };
	audit->fn(audit->arg, &finding);
}

/* --- rules ------------------------------------------------------------------------------------------- */

static struct audit_policy *policy_of(struct audit *audit, uint64_t id)
{
	for (uint32_t i = 0; i < audit->policy_count; i++)
		if (audit->policies[i].id == id)
			return &audit->policies[i];
	return NULL;
}

static const struct audited_region *region_of(const struct audit *audit, const struct place *place)
{
	for (uint32_t i = 0; i < audit->region_count; i++)
		if (place_within(place, audit->regions[i].site.place.text))
			return &audit->regions[i];
	return NULL;
}

/* A place with the tags of its region. False: none is recorded. */
static bool site_of(const struct audit *audit, const struct place *place, struct site *site)
{
	const struct audited_region *region = region_of(audit, place);
	if (!region)
		return false;
	*site = region->site;
	site->place = *place;
	return true;
}

static void take_region(struct audit *audit, const struct ledger_record *record)
{
	struct audited_region region = { .site.place = record->place };
	const struct place *place = &region.site.place;
	memcpy(region.pinned[0], record->digest, SHA256_SIZE);
	if (ledger_region_decode(record->body, &region.site, region.pinned[1]) != STATUS_OK) {
		find(audit, AUDIT_RULES, record, "a region record cannot be decoded");
		return;
	}
	uint32_t kept = 0;
	for (uint32_t i = 0; i < audit->region_count; i++) {
		const struct place *other = &audit->regions[i].site.place;
		if (!place_within(other, place->text) && !place_within(place, other->text))
			audit->regions[kept++] = audit->regions[i];
	}
	audit->region_count = kept;
	if (kept == AUDIT_REGIONS_MAX)
		find(audit, AUDIT_TOO_MANY, record, "the ledger has more regions than an audit can track");
	else
		audit->regions[audit->region_count++] = region;
}

bool audit_pins(const struct audit *audit, const uint8_t spki_sha256[SHA256_SIZE])
{
	static const uint8_t none[SHA256_SIZE];
	const struct audited_region *region = region_of(audit, &audit->place);
	if (!region || memcmp(spki_sha256, none, SHA256_SIZE) == 0)
		return false;
	return memcmp(region->pinned[0], spki_sha256, SHA256_SIZE) == 0 ||
	       memcmp(region->pinned[1], spki_sha256, SHA256_SIZE) == 0;
}

static bool may_be(const struct policy *rules, const struct site *site, bool witness)
{
	return witness ? policy_may_witness(rules, site) : policy_may_store(rules, site);
}

/* Since when the rules want a replica elsewhere. */
static void judge_held(struct audit *audit, const struct audit_policy *policy, const struct ledger_record *record)
{
	struct site site;
	bool known = site_of(audit, &audit->place, &site);
	for (uint32_t i = 0; i < audit->replica_count; i++) {
		struct audit_replica *replica = &audit->replicas[i];
		if (replica->policy != policy->id || replica->removed_us != 0)
			continue;
		if (known && may_be(&policy->rules, &site, replica->witness))
			replica->forbidden_us = 0;
		else if (replica->forbidden_us == 0)
			replica->forbidden_us = record->time_us;
	}
}

static void take_policy(struct audit *audit, const struct ledger_record *record)
{
	uint8_t digest[SHA256_SIZE];
	struct unpacker unpacker;
	uint32_t at = 0;
	while (at < audit->policy_count && audit->policies[at].id != record->policy)
		at++;
	if (at == audit->policy_capacity) {
		find(audit, AUDIT_TOO_MANY, record, "the ledger has more policies than an audit can track");
		return;
	}
	struct audit_policy *policy = &audit->policies[at];
	sha256_of(record->body, digest);
	if (memcmp(digest, record->digest, SHA256_SIZE) != 0)
		find(audit, AUDIT_RULES, record, "the recorded policy does not match its digest");
	if (at < audit->policy_count && record->policy_epoch <= policy->epoch)
		find(audit, AUDIT_RULES, record, "the recorded policy is not newer than the active version");
	unpack_init(&unpacker, record->body);
	if (policy_decode(&unpacker, &policy->rules) != STATUS_OK || !unpack_end(&unpacker) ||
		policy->rules.id != record->policy || policy->rules.epoch != record->policy_epoch) {
		find(audit, AUDIT_RULES, record, "the recorded policy cannot be decoded or has the wrong id or epoch");
		if (at < audit->policy_count) /* what stood there is overwritten: nothing is known of it any more */
			audit->policies[at] = audit->policies[--audit->policy_count];
		return;
	}
	policy->id = record->policy;
	policy->epoch = record->policy_epoch;
	if (at == audit->policy_count)
		policy->late = 0;
	memcpy(policy->digest, record->digest, SHA256_SIZE);
	if (at == audit->policy_count)
		audit->policy_count++;
	judge_held(audit, policy, record);
}

/* May bytes of this policy, or a witness of it, be at this place, by the rules in force? Says what is wrong. */
static void judge_place(struct audit *audit, const struct ledger_record *record, uint64_t policy_id, bool witness,
	const struct place *place, const char *what)
{
	struct site site;
	if (policy_id == 0)
		return; /* meta */
	const struct audit_policy *policy = policy_of(audit, policy_id);
	if (!policy)
		find(audit, AUDIT_NO_RULES, record, "the record refers to a policy that was not recorded earlier");
	else if (!site_of(audit, place, &site))
		find(audit, AUDIT_NO_REGION, record, "the place is not in any region recorded earlier");
	else if (!may_be(&policy->rules, &site, witness))
		find(audit, AUDIT_AGAINST_RULES, record, what);
}

/* --- replicas ---------------------------------------------------------------------------------------- */

static struct audit_replica *replica_of(struct audit *audit, const struct ledger_record *record)
{
	for (uint32_t i = 0; i < audit->replica_count; i++)
		if (audit->replicas[i].shard == record->shard && audit->replicas[i].replica == record->replica)
			return &audit->replicas[i];
	return NULL;
}

static void take_created(struct audit *audit, const struct ledger_record *record)
{
	bool witness = (record->flags & LEDGER_WITNESS) != 0;
	if (record->flags & LEDGER_RECONCILED)
		find(audit, AUDIT_UNRECORDED, record, "a replica was found on disk without a creation record");
	else
		judge_place(audit, record, record->policy, witness, &audit->place,
			"a replica was created where its policy forbids it");
	const struct audit_policy *policy = policy_of(audit, record->policy);
	if (record->policy != 0 && policy && policy->epoch != record->policy_epoch)
		find(audit, AUDIT_NO_RULES, record, "the record's policy epoch differs from the active one");
	if (replica_of(audit, record)) {
		find(audit, AUDIT_ORDER, record, "the replica was already created");
		return;
	}
	if (audit->replica_count == MAP_SHARDS_MAX) {
		find(audit, AUDIT_TOO_MANY, record, "the ledger has more replicas than a node can hold");
		return;
	}
	audit->replicas[audit->replica_count++] = (struct audit_replica){ .shard = record->shard,
		.replica = record->replica,
		.policy = record->policy,
		.created_us = record->time_us,
		.witness = witness };
}

static void take_removed(struct audit *audit, const struct ledger_record *record)
{
	struct audit_replica *replica = replica_of(audit, record);
	if (!replica || replica->removed_us != 0) {
		find(audit, AUDIT_ORDER, record, "a removal refers to an unknown replica");
		return;
	}
	const struct audit_policy *policy = policy_of(audit, replica->policy);
	replica->removed_us = record->time_us ? record->time_us : 1;
	replica->removed_sequence = record->sequence;
	replica->overdue = false; /* all of it is owed from now on */
	if (policy && !replica->witness)
		replica->purge_by_us = replica->removed_us + (uint64_t)policy->rules.erase_within_s * 1000000;
}

static void find_late(
	struct audit *audit, const struct audit_replica *replica, const struct ledger_record *record, const char *what)
{
	struct audit_policy *policy = policy_of(audit, replica->policy);
	if (policy)
		policy->late++;
	struct audit_finding finding = { .kind = AUDIT_LATE,
		.what = what,
		.record = record,
		.late_since_us = record->kind == LEDGER_OVERDUE ? record->time_us : replica->purge_by_us };
	audit->fn(audit->arg, &finding);
}

static bool purge_late(const struct audit_replica *replica, uint64_t at_us)
{
	return replica->purge_by_us != 0 && at_us > replica->purge_by_us;
}

static void take_purged(struct audit *audit, const struct ledger_record *record)
{
	struct audit_replica *replica = replica_of(audit, record);
	if (!replica || replica->removed_us == 0) {
		find(audit, AUDIT_ORDER, record, "a replica was purged without being removed first");
		return;
	}
	if (purge_late(replica, record->time_us))
		find_late(audit, replica, record, "a removed replica was purged after its erase_within deadline");
	*replica = audit->replicas[--audit->replica_count];
}

static void take_overdue(struct audit *audit, const struct ledger_record *record)
{
	struct audit_replica *replica = replica_of(audit, record);
	bool begins = record->kind == LEDGER_OVERDUE;
	if (!replica || replica->removed_us != 0 || replica->overdue == begins) {
		find(audit, AUDIT_ORDER, record, "an overdue-erasure record is out of order");
		return;
	}
	replica->overdue = begins;
	if (begins)
		find_late(audit, replica, record, "deleted data stayed in a replica past its erase_within deadline");
}

static void take_snapshot(struct audit *audit, const struct ledger_record *record)
{
	const struct audit_replica *replica = replica_of(audit, record);
	if (!replica || replica->removed_us != 0)
		find(audit, AUDIT_ORDER, record, "a snapshot refers to an unknown replica");
	else if (record->kind == LEDGER_SNAPSHOT_SENT)
		judge_place(audit, record, replica->policy, false, &record->place,
			"a snapshot was sent to a place that its policy forbids");
	else
		judge_place(audit, record, replica->policy, false, &audit->place,
			"a snapshot was received in a place that its policy forbids");
}

/* A restore may read from a target that the policy no longer allows; what counts then is this node's place. */
static void take_backup(struct audit *audit, const struct ledger_record *record)
{
	const struct audit_policy *policy = policy_of(audit, record->first);
	struct site site = { .place = record->place };
	const bool tags_known = site_of(audit, &record->place, &site);
	if (!policy || policy->epoch != record->policy_epoch)
		find(audit, AUDIT_NO_RULES, record, "a backup record refers to a policy version that is not active");
	else if (record->kind == LEDGER_KEYS_TAKEN)
		judge_place(audit, record, policy->id, false, &audit->place,
			"a backup was read in a place that its policy forbids");
	else if (!backup_site_complies(&policy->rules, &site, tags_known))
		find(audit, AUDIT_AGAINST_RULES, record, "a backup was written to a place that its policy forbids");
}

/* Keys of one policy come to be of another: to where they went the new one must allow them, and so it must here. */
static void take_keys(struct audit *audit, const struct ledger_record *record)
{
	const struct audit_replica *replica = replica_of(audit, record);
	bool sent = record->kind == LEDGER_KEYS_SENT;
	if (!replica || replica->removed_us != 0) {
		find(audit, AUDIT_ORDER, record, "a key transfer refers to an unknown replica");
		return;
	}
	if (replica->witness)
		find(audit, AUDIT_AGAINST_RULES, record, "a witness held keys");
	if (!sent) {
		judge_place(audit, record, replica->policy, false, &audit->place,
			"keys were received in a place that their new policy forbids");
		return;
	}
	judge_place(audit, record, record->policy, false, &record->place,
		"keys were sent to a place that their new policy forbids");
	const struct audit_policy *policy = policy_of(audit, record->policy);
	if (policy && policy->epoch != record->policy_epoch)
		find(audit, AUDIT_NO_RULES, record,
			"the record's epoch of the destination policy differs from the active one");
}

static void take_started(struct audit *audit, const struct ledger_record *record)
{
	bool first = audit->node == 0;
	if (!place_equal(&record->place, &audit->place))
		find(audit, AUDIT_IDENTITY, record, "the node started with a different place");
	if (record->body.size != sizeof(audit->cluster)) {
		find(audit, AUDIT_IDENTITY, record, "the node started without a cluster id");
		return;
	}
	/* A first start that was cut off before it held anything is begun anew, in another cluster even. */
	if (!first && audit->replica_count > 0 &&
		(record->node != audit->node || memcmp(record->body.data, audit->cluster, sizeof(audit->cluster)) != 0))
		find(audit, AUDIT_IDENTITY, record, "the node started with a different node id or cluster id");
	audit->node = record->node;
	memcpy(audit->cluster, record->body.data, sizeof(audit->cluster));
}

static void take_encryption(struct audit *audit, const struct ledger_record *record)
{
	struct ledger_encryption entry;

	if (!ledger_encryption_decode(record, &entry))
		find(audit, AUDIT_RULES, record, "an encryption record cannot be decoded");
}

void audit_record(struct audit *audit, const struct ledger_record *record)
{
	audit->last_us = record->time_us;
	if (audit->node == 0 && record->kind != LEDGER_STARTED && record->kind != LEDGER_GAP && audit->gap_end == 0)
		find(audit, AUDIT_IDENTITY, record, "the ledger does not begin with a start record");
	switch ((enum ledger_kind)record->kind) {
	case LEDGER_STARTED:
		take_started(audit, record);
		return;
	case LEDGER_REGION:
		if (ledger_record_is_encryption(record))
			take_encryption(audit, record);
		else if (!ledger_access_decode(record, NULL))
			take_region(audit, record);
		return;
	case LEDGER_POLICY:
		take_policy(audit, record);
		return;
	case LEDGER_CREATED:
		take_created(audit, record);
		return;
	case LEDGER_REMOVED:
		take_removed(audit, record);
		return;
	case LEDGER_PURGED:
		take_purged(audit, record);
		return;
	case LEDGER_SNAPSHOT_SENT:
	case LEDGER_SNAPSHOT_TAKEN:
		take_snapshot(audit, record);
		return;
	case LEDGER_OVERDUE:
	case LEDGER_ERASED:
		take_overdue(audit, record);
		return;
	case LEDGER_KEYS_SENT:
	case LEDGER_KEYS_TAKEN:
		if (ledger_record_is_backup(record))
			take_backup(audit, record);
		else
			take_keys(audit, record);
		return;
	case LEDGER_CERTIFICATE:
		if (!audit_pins(audit, record->digest))
			find(audit, AUDIT_AUTHORITY, record,
				"the CA that signed this certificate was not pinned for the region at the time");
		return;
	case LEDGER_GAP:
		if (audit->gap_end == 0 || record->sequence != audit->gap_end + 1)
			find(audit, AUDIT_GAP, record, "the ledger was damaged or rolled back; records may be missing");
		audit->gap_end = record->sequence;
		return;
	case LEDGER_KINDS:
		return;
	}
}

void audit_end(struct audit *audit, uint64_t read_us)
{
	uint64_t at_us = read_us > audit->last_us ? read_us : audit->last_us;
	for (uint32_t i = 0; i < audit->replica_count; i++) {
		const struct audit_replica *replica = &audit->replicas[i];
		struct ledger_record record = { .kind = LEDGER_REMOVED,
			.sequence = replica->removed_sequence,
			.time_us = replica->removed_us,
			.shard = replica->shard,
			.replica = replica->replica };
		if (purge_late(replica, at_us))
			find_late(audit, replica, &record,
				"a removed replica is past its erase_within deadline and has not been purged");
	}
}

const struct audit_replica *audit_replicas(const struct audit *audit, uint32_t *count)
{
	*count = audit->replica_count;
	return audit->replicas;
}

const struct audit_policy *audit_policies(const struct audit *audit, uint32_t *count)
{
	*count = audit->policy_count;
	return audit->policies;
}

uint64_t audit_node(const struct audit *audit, uint8_t cluster[16])
{
	memcpy(cluster, audit->cluster, sizeof(audit->cluster));
	return audit->node;
}
