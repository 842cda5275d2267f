/* server/trace.c: see server/trace.h. Names of attributes are OpenTelemetry's where it has one
 * (https://opentelemetry.io/docs/specs/semconv/database/), ours begin with domicile. */
#include "server/node/telemetry/trace.h"

#include <assert.h>
#include <stdlib.h>

#include "base/json_writer.h"
#include "policy/placement/paths.h"
#include "server/node/core.h"
#include "server/node/counts.h"

enum { KIND_INTERNAL = 1, KIND_SERVER = 2, STATUS_CODE_ERROR = 2 };

static uint64_t random_id(const struct node *node)
{
	return node_random(node) | 1; /* 0 is none */
}

bool span_wanted(struct node *node, const struct pending *pending)
{
	const uint32_t every = node_options(node)->settings.trace_every;

	if (!node_options(node)->traces)
		return false;
	return trace_is_recorded(&pending->trace) || (every != 0 && ++spans_state(node)->asked % every == 0);
}

void span_keep(struct node *node, const struct slow_operation *of, const struct trace_context *trace, bool slow)
{
	struct spans *spans = spans_state(node);
	struct span *span;

	if (!node_options(node)->traces)
		return;
	if (spans->at == NULL)
		spans->at = calloc(SPANS_KEPT, sizeof(*spans->at));
	spans->all++;
	if (spans->at == NULL || spans->count == SPANS_KEPT) {
		spans->lost++;
		return;
	}
	span = &spans->at[spans->count++];
	*span = (struct span){ .of = *of, .trace = *trace, .slow = slow };
	if (!trace_is_recorded(trace)) {
		span->trace.id[0] = random_id(node);
		span->trace.id[1] = random_id(node);
	}
}

/* --- JSON ------------------------------------------------------------------------------------------------ */

/* Opens the attribute and its value. */
static void begin_attribute(struct json_writer *json, const char *name)
{
	json_begin_object(json, NULL);
	json_write_string(json, "key", name);
	json_begin_object(json, "value");
}

static void add_attribute(struct json_writer *json, const char *name, const char *value)
{
	if (value[0] == '\0')
		return;
	begin_attribute(json, name);
	json_write_string(json, "stringValue", value);
	json_end(json);
	json_end(json);
}

/* OTLP has 64-bit integers in strings. `type` is "intValue" or "stringValue". */
static void add_number(struct json_writer *json, const char *name, const char *type, uint64_t value)
{
	begin_attribute(json, name);
	json_write_id(json, type, value);
	json_end(json);
	json_end(json);
}

static void write_hex_id(struct json_writer *json, const char *name, const uint64_t *words, size_t count)
{
	char digits[2 * 16 + 1];
	struct text text;

	text_init(&text, digits, sizeof(digits));
	for (size_t i = 0; i < count; i++)
		text_add_hex64(&text, words[i]);
	json_write_string(json, name, digits);
}

/* Opens the span and its array of attributes. `parent` is 0 for a root span. */
static void begin_span(struct json_writer *json, const struct trace_context *trace, uint64_t id, uint64_t parent,
	const char *name, unsigned kind, uint64_t from_us, uint64_t took_us)
{
	json_begin_object(json, NULL);
	write_hex_id(json, "traceId", trace->id, 2);
	write_hex_id(json, "spanId", &id, 1);
	if (parent != 0)
		write_hex_id(json, "parentSpanId", &parent, 1);
	json_write_string(json, "name", name);
	json_write_u64(json, "kind", kind);
	json_write_id(json, "startTimeUnixNano", from_us * 1000);
	json_write_id(json, "endTimeUnixNano", (from_us + took_us) * 1000);
	json_begin_array(json, "attributes");
}

static void add_request(struct node *node, const struct span *span, struct json_writer *json)
{
	const struct slow_operation *of = &span->of;
	const struct policy *policy = map_policy_find(node_map_in_force(node), of->policy);
	const enum status status = (enum status)of->status;
	const uint64_t id = random_id(node), took_us = phases_total(of->us);
	uint64_t from_us = of->wall_us - took_us;

	begin_span(json, &span->trace, id, span->trace.span, counts_op_name(of->operation - 1u), KIND_SERVER, from_us,
		took_us);
	add_attribute(json, "db.system.name", "domicile");
	add_attribute(json, "db.operation.name", counts_op_name(of->operation - 1u));
	add_attribute(json, "db.response.status_code", status_name(status));
	add_attribute(json, "domicile.policy", policy == NULL ? "" : policy->name);
	add_number(json, "domicile.shard", "stringValue", of->shard);
	add_attribute(json, "domicile.read", counts_level_name(of->level));
	add_attribute(json, "domicile.path", counts_path_name((enum count_path)of->path));
	add_attribute(json, "domicile.client.region", of->region);
	if (of->expected_us != LATENCY_UNKNOWN)
		add_number(json, "domicile.expected_us", "intValue", of->expected_us);
	add_attribute(json, "domicile.slow", span->slow ? "true" : "");
	json_end(json);
	if (status != STATUS_OK && status != STATUS_NOT_FOUND && status != STATUS_CONFLICT) {
		json_begin_object(json, "status");
		json_write_u64(json, "code", STATUS_CODE_ERROR);
		json_end(json);
	}
	json_end(json);
	for (unsigned i = 0; i < PHASES; from_us += of->us[i++]) {
		if (of->us[i] == 0)
			continue;
		begin_span(json, &span->trace, random_id(node), id, phase_name((enum phase)i), KIND_INTERNAL, from_us,
			of->us[i]);
		json_end(json);
		json_end(json);
	}
}

uint32_t spans_take(struct node *node, struct text *text)
{
	struct spans *spans = spans_state(node);
	const uint32_t count = spans->count;
	struct json_writer *json = &(struct json_writer){ .text = text };

	if (count == 0)
		return 0;
	json_begin_object(json, NULL);
	json_begin_array(json, "resourceSpans");
	json_begin_object(json, NULL);
	json_begin_object(json, "resource");
	json_begin_array(json, "attributes");
	add_attribute(json, "service.name", "domicile");
	add_attribute(json, "service.namespace", node_options(node)->cluster);
	add_attribute(json, "service.version", DOMICILE_VERSION);
	add_attribute(json, "service.instance.id", node_options(node)->place.text);
	add_attribute(json, "cloud.region", place_last(node_region(node)));
	json_end(json);
	json_end(json);
	json_begin_array(json, "scopeSpans");
	json_begin_object(json, NULL);
	json_begin_object(json, "scope");
	json_write_string(json, "name", "domiciled");
	json_end(json);
	json_begin_array(json, "spans");
	for (uint32_t i = 0; i < count; i++)
		add_request(node, &spans->at[i], json);
	while (json->depth > 0)
		json_end(json);
	assert(!text_full(text)); /* SPANS_TEXT_MAX has room for as many */
	spans->count = 0;
	return count;
}

void spans_lost(struct node *node, uint32_t count)
{
	spans_state(node)->lost += count;
}

static void spans_close(struct node *node)
{
	free(spans_state(node)->at);
}

const struct service spans_service = {
	.state_size = sizeof(struct spans),
	.close = spans_close,
};
