/* The conditions and metrics of encryption. */
#include "server/node/encryption/internal.h"

#include "base/text.h"
#include "server/metrics/metrics.h"

struct detail {
	char text[CONDITION_DETAIL_MAX];
};

/* Keeps the first key, since a detail has room for only one. */
static void describe_key(struct detail *detail, const char *outer_key, const struct key_error *error)
{
	enum { NAME_SHOWN_MAX = 96 };
	struct bytes name = bytes_text(outer_key);
	struct text text;

	if (detail->text[0] != '\0')
		return;
	text_init(&text, detail->text, sizeof(detail->text));
	text_add_bytes(&text, bytes_of(name.data, name.size < NAME_SHOWN_MAX ? name.size : NAME_SHOWN_MAX));
	text_add(&text, ": ");
	text_add(&text, error->text);
}

static void report(struct node *node, enum node_condition condition, const struct detail *detail)
{
	node_condition_set(node, condition, detail->text[0] != '\0' ? detail->text : NULL);
}

static void check_keys(struct node *node)
{
	const struct encryption *state = encryption_state(node);
	struct detail locked = { 0 }, unreachable = { 0 };

	for (const struct root *root = state->roots; root < state->roots + state->root_count; root++) {
		if (root->state != ROOT_AVAILABLE && root->status != STATUS_OK)
			describe_key(root_usable(root) ? &unreachable : &locked, root->key.outer_key, &root->error);
	}
	for (size_t i = 0; i < state->outer_key_count; i++) {
		const struct outer_key *outer = &state->outer_keys[i];

		if (outer->failed_us != 0)
			describe_key(known_root_named(node, outer->name) != NULL ? &unreachable : &locked, outer->name,
				&outer->error);
	}
	report(node, CONDITION_KEY_LOCKED, &locked);
	report(node, CONDITION_KEY_UNREACHABLE, &unreachable);
}

static void check_policy_names(struct node *node)
{
	const struct encryption_settings *settings = encryption_settings(node);
	const struct cluster_map *map = node_map_in_force(node);
	struct detail detail = { 0 };
	struct text text;

	text_init(&text, detail.text, sizeof(detail.text));
	for (size_t i = 0; map->epoch != 0 && i < settings->policy_key_count; i++) {
		if (map_policy_by_name(map, settings->policy_keys[i].policy) != NULL)
			continue;
		text_add(&text, text.size == 0 ? "the cluster has no policy named " : ", ");
		text_add(&text, settings->policy_keys[i].policy);
	}
	report(node, CONDITION_KEY_UNUSED, &detail);
}

static void check_deadline(struct node *node)
{
	const struct usage *usage = &encryption_state(node)->usage;
	struct detail detail = { 0 };
	struct text text;

	text_init(&text, detail.text, sizeof(detail.text));
	if (usage->deadline_us != 0 && usage->measured_us > usage->deadline_us) {
		text_add_u64(&text, usage->total.plain);
		text_add(&text, " bytes are plain text, and ");
		text_add_u64(&text, usage->total.older);
		text_add(&text, " are under older keys");
	}
	report(node, CONDITION_REWRITE_OVERDUE, &detail);
}

void alarms_update(struct node *node)
{
	check_keys(node);
	check_policy_names(node);
	check_deadline(node);
}

static double oldest_active_age_s(const struct node *node)
{
	const struct encryption *state = encryption_state(node);
	const uint64_t now_us = node_time(node).wall_us;
	uint64_t oldest_us = now_us;

	for (size_t i = 0; i < state->key_count; i++) {
		if (state->keys[i].active && state->keys[i].created_us < oldest_us)
			oldest_us = state->keys[i].created_us;
	}
	return (double)(now_us - oldest_us) / 1e6;
}

void alarms_metrics(const struct node *node, struct metrics *metrics)
{
	const struct encryption *state = encryption_state(node);
	const struct byte_counts *bytes = &state->usage.total;

	metrics_family(metrics, METRIC_ENCRYPTION_STATE);
	metrics_add(metrics, 1, "state", status_state_name(node), NULL);
	metrics_family(metrics, METRIC_ENCRYPTION_BYTES);
	if (encryption_settings(node)->key != NULL && state->usage.measured_us != 0) {
		metrics_add(metrics, (double)(bytes->all - bytes->older - bytes->plain), "key", "active", NULL);
		metrics_add(metrics, (double)bytes->older, "key", "older", NULL);
		metrics_add(metrics, (double)bytes->plain, "key", "plain", NULL);
	}
	metrics_family(metrics, METRIC_ENCRYPTION_KEY_AGE);
	metrics_add(metrics, oldest_active_age_s(node), NULL);
	metrics_family(metrics, METRIC_KEY_SERVICE_FAILURES);
	metrics_add(metrics, (double)state->refusals, "reason", "refused", NULL);
	metrics_add(metrics, (double)state->outages, "reason", "unreachable", NULL);
}
