/* server/trace.c: see server/trace.h. Names of attributes are OpenTelemetry's where it has one
 * (https://opentelemetry.io/docs/specs/semconv/database/), ours begin with domicile. */
#include "server/node/telemetry/trace.h"

#include <assert.h>
#include <stdlib.h>

#include "base/text.h"
#include "server/node/core.h"
#include "server/node/telemetry/node_counts.h"

enum { KIND_INTERNAL = 1, KIND_SERVER = 2, STATUS_CODE_ERROR = 2 };

static uint64_t random_id(const struct node *node)
{
	return node_random(node) | 1; /* 0 is none */
}

bool span_wanted(struct node *node, const struct pending *pending)
{
	const uint32_t every = node_options(node)->trace_every;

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

static void add_attribute(struct text *text, const char *name, const char *value)
{
	if (value[0] == '\0')
		return;
	text_add(text, "{\"key\":\"");
	text_add(text, name);
	text_add(text, "\",\"value\":{\"stringValue\":\"");
	text_add(text, value);
	text_add(text, "\"}},");
}

static void add_number(struct text *text, const char *name, uint64_t value)
{
	text_add(text, "{\"key\":\"");
	text_add(text, name);
	text_add(text, "\",\"value\":{\"intValue\":\"");
	text_add_u64(text, value);
	text_add(text, "\"}},");
}

/* The comma behind the last one. */
static void end_list(struct text *text, const char *end)
{
	if (text->size > 0 && text->data[text->size - 1] == ',')
		text->size--;
	text_add(text, end);
}

/* Of that trace, below `parent`, from so many microseconds on; its attributes follow. */
static void begin_span(struct text *text, const struct trace_context *trace, uint64_t id, uint64_t parent,
	const char *name, unsigned kind, uint64_t from_us, uint64_t took_us)
{
	text_add(text, "{\"traceId\":\"");
	text_add_hex64(text, trace->id[0]);
	text_add_hex64(text, trace->id[1]);
	text_add(text, "\",\"spanId\":\"");
	text_add_hex64(text, id);
	if (parent != 0) {
		text_add(text, "\",\"parentSpanId\":\"");
		text_add_hex64(text, parent);
	}
	text_add(text, "\",\"name\":\"");
	text_add(text, name);
	text_add(text, "\",\"kind\":");
	text_add_u64(text, kind);
	text_add(text, ",\"startTimeUnixNano\":\"");
	text_add_u64(text, from_us * 1000);
	text_add(text, "\",\"endTimeUnixNano\":\"");
	text_add_u64(text, (from_us + took_us) * 1000);
	text_add(text, "\",\"attributes\":[");
}

static void add_request(struct node *node, const struct span *span, struct text *text)
{
	const struct slow_operation *of = &span->of;
	const struct policy *policy = map_policy_find(node_map_in_force(node), of->policy);
	const enum status status = (enum status)of->status;
	const uint64_t id = random_id(node), took_us = phases_total(of->us);
	uint64_t from_us = of->wall_us - took_us;
	char shard[24];
	struct text number;

	begin_span(text, &span->trace, id, span->trace.span, counts_op_name(of->operation - 1u), KIND_SERVER, from_us,
		took_us);
	text_init(&number, shard, sizeof(shard));
	text_add_u64(&number, of->shard);
	add_attribute(text, "db.system.name", "domicile");
	add_attribute(text, "db.operation.name", counts_op_name(of->operation - 1u));
	add_attribute(text, "db.response.status_code", status_name(status));
	add_attribute(text, "domicile.policy", policy == NULL ? "" : policy->name);
	add_attribute(text, "domicile.shard", shard);
	add_attribute(text, "domicile.read", counts_level_name(of->level));
	add_attribute(text, "domicile.path", counts_path_name((enum count_path)of->path));
	add_attribute(text, "domicile.client.region", of->region);
	if (of->expected_us != LATENCY_UNKNOWN)
		add_number(text, "domicile.expected_us", of->expected_us);
	add_attribute(text, "domicile.slow", span->slow ? "true" : "");
	end_list(text, "]");
	if (status != STATUS_OK && status != STATUS_NOT_FOUND && status != STATUS_CONFLICT) {
		text_add(text, ",\"status\":{\"code\":");
		text_add_u64(text, STATUS_CODE_ERROR);
		text_add(text, "}");
	}
	text_add(text, "},");
	for (unsigned i = 0; i < PHASES; from_us += of->us[i++]) {
		if (of->us[i] == 0)
			continue;
		begin_span(text, &span->trace, random_id(node), id, phase_name((enum phase)i), KIND_INTERNAL, from_us,
			of->us[i]);
		text_add(text, "]},");
	}
}

uint32_t spans_take(struct node *node, struct text *text)
{
	struct spans *spans = spans_state(node);
	const uint32_t count = spans->count;

	if (count == 0)
		return 0;
	text_add(text, "{\"resourceSpans\":[{\"resource\":{\"attributes\":[");
	add_attribute(text, "service.name", "domicile");
	add_attribute(text, "service.namespace", node_options(node)->cluster);
	add_attribute(text, "service.version", DOMICILE_VERSION);
	add_attribute(text, "service.instance.id", node_options(node)->place.text);
	add_attribute(text, "cloud.region", place_last(node_region(node)));
	end_list(text, "]},\"scopeSpans\":[{\"scope\":{\"name\":\"domiciled\"},\"spans\":[");
	for (uint32_t i = 0; i < count; i++)
		add_request(node, &spans->at[i], text);
	end_list(text, "]}]}]}");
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
