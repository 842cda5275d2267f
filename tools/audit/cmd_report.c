/* The items of domctl report residency: for each policy, how many replicas each node has and had, by its own ledger.
 * tools/report/ has the command. */
#include <stdlib.h>

#include "base/array.h"
#include "tools/audit/archive.h"
#include "tools/audit/cmd_audit.h"
#include "tools/cli/output.h"
#include "tools/audit/stays.h"

/* --- rows: one policy on one node -------------------------------------------------------------------- */

struct collecting {
	struct stays stays;
	struct traffic { /* snapshots, by replica */
		uint64_t shard, replica;
		bool sent;
	} * traffic;
	size_t traffic_count;
};

static void collect(void *arg, const struct chain *chain, const struct ledger_record *record, struct bytes encoded,
	const struct ledger_position *behind)
{
	struct collecting *collecting = arg;

	(void)chain;
	(void)encoded;
	(void)behind;
	stays_take(&collecting->stays, record);
	if ((record->kind != LEDGER_SNAPSHOT_SENT && record->kind != LEDGER_SNAPSHOT_TAKEN) ||
		ledger_record_is_recovery(record))
		return;
	if (!ARRAY_APPEND(collecting->traffic, collecting->traffic_count,
		    (struct traffic){ record->shard, record->replica, record->kind == LEDGER_SNAPSHOT_SENT }))
		abort();
}

static uint64_t snapshots_of(const struct collecting *collecting, uint64_t policy, bool sent)
{
	uint64_t count = 0;

	for (size_t i = 0; i < collecting->traffic_count; i++) {
		const struct traffic *traffic = &collecting->traffic[i];
		const struct stay *stay = stays_find(&collecting->stays, traffic->shard, traffic->replica);

		count += traffic->sent == sent && stay != NULL && stay->policy == policy;
	}
	return count;
}

static json_t *policy_row(
	const struct chain *chain, const struct audit_policy *policy, const struct collecting *collecting)
{
	uint64_t from = 0, until = 0, ever = 0, now = 0, to_purge = 0, purged = 0, longest_us = 0;
	const struct audit_replica *replicas;
	uint32_t count, to_leave = 0;
	json_t *row;

	for (size_t i = 0; i < collecting->stays.count; i++) {
		const struct stay *stay = &collecting->stays.at[i];

		if (stay->policy != policy->id || stay->witness)
			continue;
		ever++;
		now += stay->removed_us == 0;
		to_purge += stay->removed_us != 0 && stay->purged_us == 0;
		purged += stay->purged_us != 0;
		if (stay->purged_us > stay->removed_us && stay->purged_us - stay->removed_us > longest_us)
			longest_us = stay->purged_us - stay->removed_us;
		if (from == 0 || stay->created_us < from)
			from = stay->created_us;
		if (stay->removed_us > until)
			until = stay->removed_us;
	}
	if (ever == 0)
		return NULL;
	replicas = audit_replicas(chain->audit, &count);
	for (uint32_t i = 0; i < count; i++)
		to_leave += replicas[i].policy == policy->id && replicas[i].removed_us == 0 && !replicas[i].witness &&
			    replicas[i].forbidden_us != 0;
	row = json_object();
	set(row, "policy", json_string(policy->rules.name));
	set(row, "place", json_string(chain->place.text));
	set(row, "copies", json_integer((json_int_t)now));
	set(row, "copies_ever", json_integer((json_int_t)ever));
	set(row, "to_leave", json_integer(to_leave));
	set(row, "to_purge", json_integer((json_int_t)to_purge));
	set(row, "purged", json_integer((json_int_t)purged));
	set(row, "longest_purge_ms", json_integer((json_int_t)(longest_us / 1000)));
	set(row, "erase_within_s", json_integer((json_int_t)policy->rules.erase_within_s));
	set(row, "late", json_integer((json_int_t)policy->late));
	set(row, "from", json_time_us(from));
	set(row, "until", json_time_us(now > 0 ? 0 : until));
	set(row, "snapshots_in", json_integer((json_int_t)snapshots_of(collecting, policy->id, false)));
	set(row, "snapshots_out", json_integer((json_int_t)snapshots_of(collecting, policy->id, true)));
	return row;
}

/* The replicas of a node that is gone are not current copies, although its archive may end before their removal. */
void auditing_replica_rows(const struct auditing *auditing, const struct audited *audited, json_t *rows)
{
	const struct chain *chain = &audited->chain;
	struct collecting collecting = { .traffic = NULL };
	uint32_t count;
	const struct audit_policy *policies = audit_policies(chain->audit, &count);

	chain_records(chain, collect, &collecting);
	for (uint32_t i = 0; i < count; i++) {
		json_t *row = policy_row(chain, &policies[i], &collecting);

		if (row == NULL)
			continue;
		set(row, "ancestor", ancestor_label(auditing->ancestor));
		if (audited->gone_us != 0) {
			set(row, "copies", json_integer(0));
			set(row, "to_leave", json_integer(0));
		}
		json_array_append_new(rows, row);
	}
	stays_free(&collecting.stays);
	free(collecting.traffic);
}
