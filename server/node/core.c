/* See core.h. */
#include "server/node/core.h"

#include <assert.h>

#include "server/node/links.h"
#include "server/node/node_internal.h"

#define DEFINE_STATE(name, type)                                                                                       \
	type *name##_state(const struct node *node)                                                                    \
	{                                                                                                              \
		return node->name;                                                                                     \
	}
NODE_SERVICES(DEFINE_STATE)

const struct node_options *node_options(const struct node *node)
{
	return &node->options;
}

const struct identity *node_identity(const struct node *node)
{
	return &node->identity;
}

uint64_t node_self(const struct node *node)
{
	return node->identity.node;
}

uint64_t node_boot(const struct node *node)
{
	return node->boot;
}

const char *node_data_path(const struct node *node)
{
	return node->data;
}

const struct buffer *node_certificate(const struct node *node)
{
	return node->certificate;
}

const struct place *node_region(const struct node *node)
{
	return &node->region;
}

const struct site *node_site(const struct node *node)
{
	return &node->site;
}

bool node_running(const struct node *node)
{
	return node->running;
}

bool node_resigning(const struct node *node)
{
	return node->resigning;
}

bool node_failed(const struct node *node)
{
	return node->failed;
}

void node_fail(struct node *node, enum status status, const char *what)
{
	node->failed = true;
	node->io.fatal(node->io.arg, status, what);
}

bool node_encrypts(const struct node *node)
{
	return data_keys_for_writing(node->data_keys, NODE_POLICY) != DATA_KEY_NONE;
}

bool node_recovery_enabled(const struct node *node)
{
	return node->recovery_enabled;
}

void node_enable_recovery(struct node *node)
{
	node->recovery_enabled = true;
}

/* One run for each election of a thousand shards would take longer than a lease, and cause the next thousand. */
void node_reconcile_soon(struct node *node)
{
	enum { REST_US_PER_SHARD = 20 };
	const uint64_t rest_ns = (uint64_t)node_map_in_force(node)->shard_count * REST_US_PER_SHARD * 1000;

	if (node->reconcile_ns > node->reconciled_ns + rest_ns)
		node->reconcile_ns = node->reconciled_ns + rest_ns;
}

void node_reconcile_now(struct node *node)
{
	node->reconcile_wanted = true;
}

struct node_time node_time(const struct node *node)
{
	return node->time;
}

uint64_t node_now_ns(const struct node *node)
{
	return node->time.now_ns;
}

uint64_t node_clock_ns(const struct node *node)
{
	return node->io.now(node->io.arg);
}

struct hosted *node_meta(const struct node *node)
{
	return node->meta;
}

struct cluster_map *node_meta_map(const struct node *node)
{
	return node->map;
}

size_t node_hosted_count(const struct node *node)
{
	return node->hosted_count;
}

size_t node_hosted_slots(const struct node *node)
{
	return node->table_size;
}

struct hosted *node_hosted_at(const struct node *node, size_t slot)
{
	assert(slot < node->table_size);
	return node->table[slot];
}

struct data_keys *node_data_keys(const struct node *node)
{
	return node->data_keys;
}

struct journal *node_journal(const struct node *node)
{
	return node->journal;
}

struct engine_shared *node_engines(const struct node *node)
{
	return node->engines;
}

struct liveness *node_liveness(const struct node *node)
{
	return node->liveness;
}

const struct node_io *node_io(const struct node *node)
{
	return &node->io;
}

uint64_t node_random(const struct node *node)
{
	return node->io.random(node->io.arg);
}

void node_send(const struct node *node, uint64_t to, const struct message *message)
{
	links_send(node, to, message);
}

void node_reply(const struct node *node, uint64_t connection, const struct message *message)
{
	node->io.reply(node->io.arg, connection, message);
}

void node_flush_wanted(const struct node *node)
{
	node->io.flush_wanted(node->io.arg);
}

uint64_t node_request_count(const struct node *node)
{
	return node->requests;
}

void node_count_dropped(struct node *node)
{
	node->dropped++;
}

const struct residency_counters *node_residency(const struct node *node)
{
	return &node->residency;
}

void node_count_refusal(struct node *node, enum residency_layer layer)
{
	node->residency.refused[layer]++;
}

void node_count_violation(struct node *node, enum residency_layer layer)
{
	node->residency.violation[layer]++;
}
