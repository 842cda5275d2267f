/* See policy/access/admin_rules.h. */
#include "policy/access/admin_rules.h"

#include "policy/change.h"

enum {
	ADMIN = ACCESS_ROLE_ADMIN,
	OPERATOR = ACCESS_ROLE_OPERATOR, /* Only for its own region. */
	AUDITOR = ACCESS_ROLE_AUDITOR,
	ANYBODY = ACCESS_BY_ANYBODY,
	GATEWAY = ACCESS_BY_GATEWAY,
	CLUSTER = ACCESS_BY_CLUSTER,
};

const struct access_verb_rule access_verb_rules[] = {
	{ "access.read", ADMIN | AUDITOR },
	{ "access.refusals", ADMIN | AUDITOR },
	{ "accesslog.ask", CLUSTER },
	{ "accesslog.forward", CLUSTER },
	{ "accesslog.heads", ADMIN | AUDITOR },
	{ "accesslog.list", ADMIN | AUDITOR },
	{ "accesslog.read", ADMIN | AUDITOR },
	{ "accesslog.stored", CLUSTER },
	{ "accesslog.tell", CLUSTER },
	{ "backup.active", CLUSTER },
	{ "backup.commit", CLUSTER },
	{ "backup.committed", CLUSTER },
	{ "backup.exclusions", ADMIN | GATEWAY },
	{ "backup.flush", ADMIN },
	{ "backup.keys", ADMIN },
	{ "backup.keys-wanted", CLUSTER },
	{ "backup.logs.access", ADMIN | AUDITOR },
	{ "backup.logs.catalog", ADMIN | AUDITOR | OPERATOR },
	{ "backup.logs.ledger", ADMIN | AUDITOR | OPERATOR },
	{ "backup.logs.report", CLUSTER },
	{ "backup.progress", ADMIN | AUDITOR },
	{ "backup.report", CLUSTER },
	{ "backup.restore.alive", CLUSTER },
	{ "backup.restore.clusters", ADMIN | AUDITOR },
	{ "backup.restore.crl", ADMIN },
	{ "backup.restore.points", ADMIN | AUDITOR },
	{ "backup.restore.roster", ADMIN },
	{ "backup.restore.rules", ADMIN }, /* The answer has the credentials of that time. */
	{ "backup.restore.settings", ADMIN },
	{ "backup.restore.ticket", ADMIN | GATEWAY },
	{ "backup.retention", CLUSTER },
	{ "backup.settings", ADMIN | AUDITOR | OPERATOR },
	{ "backup.switched", ADMIN },
	{ "backup.task", ADMIN },
	{ "change", ADMIN | OPERATOR },
	{ "check.read", ADMIN },
	{ "check.repair", ADMIN },
	{ "cluster.init", ADMIN },
	{ "crl.give", CLUSTER },
	{ "crl.list", ADMIN | AUDITOR | OPERATOR },
	{ "crl.offer", CLUSTER },
	{ "crl.publish", ADMIN | OPERATOR },
	{ "crl.want", CLUSTER },
	{ "erase.purge", ANYBODY | GATEWAY }, /* The handler checks the caller's rights on the keys. */
	{ "fenced", CLUSTER },
	{ "ledger.heads", ADMIN | AUDITOR | OPERATOR },
	{ "ledger.read", ADMIN | AUDITOR | OPERATOR },
	{ "load.poll", CLUSTER },
	{ "load.report", CLUSTER },
	{ "metrics.read", ADMIN | AUDITOR | OPERATOR },
	{ "node.status", ANYBODY },
	{ "node.told", CLUSTER },
	{ "plan", ADMIN },
	{ "recover.fence", ADMIN },
	{ "recover.rebuild", ADMIN },
	{ "recover.replay", ADMIN },
	{ "recover.survey", ADMIN | AUDITOR },
	{ "residency.search", ADMIN }, /* It reveals whether given bytes are stored. */
	{ "restore.cancel", ADMIN },
	{ "restore.start", ADMIN },
	{ "restore.status", ADMIN | AUDITOR },
	{ "rtt", CLUSTER },
	{ "rules.status", ADMIN | AUDITOR | OPERATOR },
	{ "slow.read", ADMIN | AUDITOR | OPERATOR },
};
const size_t access_verb_rule_count = sizeof(access_verb_rules) / sizeof(access_verb_rules[0]);

static const uint8_t change_rules[UINT8_MAX + 1] = {
	[CHANGE_ACCESS] = ADMIN,
	[CHANGE_APPLY] = ADMIN,
	[CHANGE_AUTHORITY] = ADMIN | OPERATOR,
	[CHANGE_AUTOPILOT_DECISION] = CLUSTER,
	[CHANGE_AUTOPILOT_PAUSE] = ADMIN,
	[CHANGE_BACKUP] = ADMIN,
	[CHANGE_BACKUP_STEP] = CLUSTER,
	[CHANGE_BINDING_SET] = ADMIN,
	[CHANGE_BINDING_UNSET] = ADMIN,
	[CHANGE_CANCEL] = ADMIN,
	[CHANGE_CONSENT] = ADMIN | OPERATOR,
	[CHANGE_FEATURE_LEVEL] = ADMIN,
	[CHANGE_FENCE_REPORT] = CLUSTER,
	[CHANGE_HASH_SECRET] = ADMIN,
	[CHANGE_INIT] = CLUSTER,
	[CHANGE_LEDGER_HEAD] = CLUSTER,
	[CHANGE_META_REPORT] = CLUSTER,
	[CHANGE_MOVE_REPORT] = CLUSTER,
	[CHANGE_NODE_ADDRESSES] = ADMIN | OPERATOR, /* For nodes that have moved and cannot reach each other. */
	[CHANGE_NODE_ADMIT] = CLUSTER,
	[CHANGE_NODE_FEATURES] = CLUSTER,
	[CHANGE_NODE_ISSUER] = CLUSTER,
	[CHANGE_NODE_REMOVE] = ADMIN | OPERATOR,
	[CHANGE_NODE_STATE] = ADMIN | OPERATOR,
	[CHANGE_POLICY_DELETE] = ADMIN,
	[CHANGE_REBALANCE] = ADMIN,
	[CHANGE_REGION_ADD] = ADMIN,
	[CHANGE_REGION_REMOVE] = ADMIN,
	[CHANGE_REGION_STATE] = ADMIN | OPERATOR,
	[CHANGE_RESTORE] = ADMIN,
	[CHANGE_RESTORE_STEP] = CLUSTER,
	[CHANGE_SHARD_LEAD] = ADMIN,
	[CHANGE_SHARD_MERGE] = ADMIN,
	[CHANGE_SHARD_PLACE] = ADMIN,
	[CHANGE_SHARD_RECOVER] = ADMIN,
	[CHANGE_SHARD_REPORT] = CLUSTER,
	[CHANGE_SHARD_SPLIT] = ADMIN,
	[CHANGE_SIGNING] = ADMIN,
};

uint8_t access_verb_callers(struct bytes verb)
{
	for (size_t i = 0; i < access_verb_rule_count; i++) {
		if (bytes_equal(verb, bytes_text(access_verb_rules[i].verb)))
			return access_verb_rules[i].callers;
	}
	return 0;
}

uint8_t access_change_callers(uint8_t kind)
{
	return change_rules[kind];
}
