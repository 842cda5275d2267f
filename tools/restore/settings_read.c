/* Finds the newest settings in the targets. See restore/settings.h. */
#include <stdio.h>
#include <stdlib.h>

#include "tools/restore/settings.h"
#include "tools/backup/inventory.h"
#include "tools/cli/errors.h"
#include "tools/cli/signing.h"

#define WAY_OUT                                                                                                        \
	"repair the target, or use another with --target NAME; or set the rights and publish the CRLs yourself, and "  \
	"pass --settings keep"

struct reading {
	struct restore_plan *plan;
	struct restore_settings *settings;
	bool found;		  /* A target has settings of the cluster being read. */
	uint64_t proven_sequence; /* The highest of the cluster being read whose signature cas.pem vouches for. */
};

static struct cluster_map *new_map(void)
{
	return cluster_map_init(restore_must(calloc(1, cluster_map_size(&map_limits_default))), &map_limits_default);
}

static int fail_read(const struct reading *reading, const char *target, const char *why)
{
	return fail(reading->plan->session.invocation, "DOM-B020",
		"cannot read the backup's access rights and CRLs; nothing was restored", WAY_OUT, "target %s: %s",
		target, why);
}

static int read_crl(const struct reading *reading, const struct restore_source *source, const struct settings_crl *id)
{
	struct restore_settings *settings = reading->settings;
	const struct settings_crl *known = settings_record_find(&settings->record, id->ca);
	char why[RESTORE_CAUSE_MAX];
	const char *flaw;

	if (known != NULL && settings_crl_compare(id, known) <= 0)
		return EXIT_OK;
	if (!settings_record_add(&settings->record, id))
		return fail_read(reading, source->target, "it has too many CRLs");
	struct crl *crl = &settings->crls[settings_record_find(&settings->record, id->ca) - settings->record.crls];
	dom_call *call =
		restore_try_target(reading->plan, SETTINGS_VERB_CRL, source, bytes_of(id->ca, SHA256_SIZE), why);

	if (call == NULL)
		return fail_read(reading, source->target, why);
	crl_free(crl);
	const enum status status = crl_decode(restore_answer_of(call), crl, &flaw);

	dom_call_free(call);
	return status == STATUS_OK ? EXIT_OK : fail_read(reading, source->target, flaw);
}

static uint64_t sequence_of(const struct cluster_map *map)
{
	return map->signed_rules.seal->statement.sequence;
}

/* Keeps the newer of the two maps in *newest, and frees the other. */
static void take_map(struct reading *reading, struct cluster_map *map, struct cluster_map **newest)
{
	struct rules_verdict verdict;

	if (sequence_of(map) > reading->proven_sequence &&
		signing_verify_archived(&reading->plan->session, map, 1, &verdict))
		reading->proven_sequence = sequence_of(map);
	const bool newer = *newest == NULL || map->epoch > (*newest)->epoch;

	free(newer ? *newest : map);
	if (newer)
		*newest = map;
}

static bool is_source(const struct restore_plan *plan, const char *target)
{
	for (uint32_t i = 0; i < plan->part_count; i++) {
		if (strcmp(plan->parts[i].source.target, target) == 0)
			return true;
	}
	return false;
}

/* Frees `call`, the target's answer. If that is NULL, `why` has the cause. */
static int read_target(struct reading *reading, const struct restore_source *source, dom_call *call, const char *why,
	struct cluster_map **newest)
{
	struct settings_record record;

	if (call == NULL && !is_source(reading->plan, source->target)) {
		fprintf(stderr, "warning: target %s may have later revocations, but cannot be read: %s\n",
			source->target, why);
		return EXIT_OK;
	}
	if (call == NULL)
		return fail_read(reading, source->target, why);
	struct cluster_map *map = new_map();
	int code = EXIT_OK;

	if (!settings_record_decode(restore_answer_of(call), &record) ||
		(record.map.size > 0 && (cluster_map_decode(record.map, map) != STATUS_OK || map->access.withheld ||
						memcmp(map->cluster, source->cluster, sizeof(map->cluster)) != 0)))
		code = fail_read(reading, source->target, "this domctl cannot decode them");
	for (uint32_t i = 0; code == EXIT_OK && i < record.crl_count; i++)
		code = read_crl(reading, source, &record.crls[i]);
	if (code == EXIT_OK && record.map.size > 0)
		take_map(reading, map, newest);
	else
		free(map);
	reading->found |= code == EXIT_OK && record.map.size > 0;
	dom_call_free(call);
	return code;
}

static int read_targets(struct reading *reading, const uint8_t cluster[16], struct cluster_map **newest)
{
	struct restore_plan *plan = reading->plan;
	const struct backup_state *state = &plan->session.map->backup;
	struct restore_inquiry inquiry = { .verb = SETTINGS_VERB_READ };
	int code = EXIT_OK;

	memcpy(inquiry.source.cluster, cluster, sizeof(inquiry.source.cluster));
	for (uint32_t i = 0; i < state->target_count; i++)
		inquiry.brief[i] = inventory_selects_target(&plan->session, &state->targets[i]) &&
				   !is_source(plan, state->targets[i].name) &&
				   availability_strands(&plan->availability, &state->targets[i]) != NULL;
	restore_inquiry_begin(plan, &inquiry);
	for (uint32_t i = 0; code == EXIT_OK && i < state->target_count; i++) {
		struct restore_source source = inquiry.source;

		memcpy(source.target, state->targets[i].name, sizeof(source.target));
		if (inventory_selects_target(&plan->session, &state->targets[i]))
			code = read_target(
				reading, &source, restore_inquiry_take(plan, &inquiry, i), inquiry.why[i], newest);
	}
	restore_inquiry_end(&inquiry);
	return code;
}

static bool nodes_read_settings(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (map->nodes[i].state != NODE_GONE && map->nodes[i].features.newest < FEATURE_FULL_BACKUP)
			return false;
	}
	return true;
}

/* Every node that used a target could write to it. So if the cluster signed its rules, rights that the restoring
 * administrator is about to sign must have been signed before. */
static int check_signature(const struct reading *reading, const struct cluster_map *newest)
{
	const struct session *session = &reading->plan->session;
	struct rules_verdict verdict;

	if (signing_verify_archived(session, newest, reading->proven_sequence, &verdict))
		return EXIT_OK;
	if (reading->proven_sequence != 0 || verdict.fault != RULES_SIGNER)
		return fail(session->invocation, "DOM-B020",
			"the backup's newest access rights are not validly signed; nothing was restored", WAY_OUT, "%s",
			verdict.reason);
	fputs("warning: cas.pem lacks the admin CA that signed the backup's access rights, so they are not verified\n",
		stderr);
	return EXIT_OK;
}

/* *newest is NULL if no target has settings of the cluster. */
static int read_cluster(struct reading *reading, const uint8_t cluster[16], struct cluster_map **newest)
{
	const struct restore_plan *plan = reading->plan;

	*newest = NULL;
	reading->found = false;
	reading->proven_sequence = 0;
	if (memcmp(cluster, plan->rules->cluster, sizeof(plan->rules->cluster)) == 0) {
		struct cluster_map *map = new_map();
		const bool copied = cluster_map_copy(plan->rules, map);

		assert(copied);
		take_map(reading, map, newest);
	}
	const int code = nodes_read_settings(plan->session.map) ? read_targets(reading, cluster, newest) : EXIT_OK;

	return code == EXIT_OK && *newest != NULL ? check_signature(reading, *newest) : code;
}

int restore_read_settings(struct restore_plan *plan, struct restore_settings *settings)
{
	struct reading reading = { .plan = plan, .settings = settings };
	int code = read_cluster(&reading, plan->rules->cluster, &settings->map);

	if (code == EXIT_OK && !reading.found && map_feature(plan->rules, FEATURE_FULL_BACKUP))
		return fail_read(&reading, plan->parts[0].source.target, "they are missing");
	/* With --history, a successor of the backup's cluster may have had the last word. */
	for (uint32_t i = 0; code == EXIT_OK && i < plan->ancestors.count; i++) {
		const uint8_t *cluster = plan->ancestors.at[i].cluster;
		struct cluster_map *later = NULL;

		if (memcmp(cluster, plan->rules->cluster, sizeof(plan->rules->cluster)) == 0 ||
			lineage_find(&plan->rules->lineage, cluster) != NULL)
			continue;
		code = read_cluster(&reading, cluster, &later);
		const bool succeeds = later != NULL && lineage_find(&later->lineage, settings->map->cluster) != NULL;

		free(succeeds ? settings->map : later);
		if (succeeds)
			settings->map = later;
	}
	if (code == EXIT_OK && !nodes_read_settings(plan->session.map))
		fputs("warning: a node runs an older version, so access rights are restored as of the backup, without "
		      "later revocations\n",
			stderr);
	return code;
}
