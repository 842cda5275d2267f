/* server/metrics.c: see server/metrics.h. */
#include "server/metrics/metrics.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define PREFIX "domicile_"

static const struct metric_family {
	const char *name, *unit, *labels, *what;
	enum metric_kind kind;
} families[METRICS] = {
#define X(id, name, kind, unit, labels, what) [METRIC_##id] = { name, unit, labels, what, METRIC_##kind },
	METRICS_LIST(X)
#undef X
};

static const char *const kinds[] = { "gauge", "counter", "histogram", "info" };

void metrics_init(struct metrics *metrics, char *data, size_t capacity, bool open)
{
	*metrics = (struct metrics){ .open = open };
	text_init(&metrics->text, data, capacity);
}

static void add_all(struct text *text, const char *a, const char *b, const char *c)
{
	text_add(text, a);
	text_add(text, b);
	text_add(text, c);
}

/* In the older format a family has the name of its samples, and there are no infos. OpenMetrics names the unit, which
 * is then the end of the name. */
void metrics_family(struct metrics *metrics, enum metric metric)
{
	const struct metric_family *family = &families[metric];
	struct text *text = &metrics->text;
	const char *kind = kinds[family->kind], *end = "";

	if (!metrics->open && family->kind == METRIC_INFO) {
		kind = "gauge";
		end = "_info";
	} else if (!metrics->open && family->kind == METRIC_COUNTER) {
		end = "_total";
	}
	metrics->metric = metric;
	add_all(text, "# HELP " PREFIX, family->name, end);
	add_all(text, " ", family->what, "\n# TYPE " PREFIX);
	add_all(text, family->name, end, " ");
	add_all(text, kind, "\n", "");
	if (metrics->open && family->unit[0] != '\0') {
		add_all(text, "# UNIT " PREFIX, family->name, " ");
		add_all(text, family->unit, "\n", "");
	}
}

/* Values of labels are names of ours: nothing in them needs a backslash. */
static void add_labels(struct text *text, va_list list, const char *le)
{
	const char *name, *between = "{";

	while ((name = va_arg(list, const char *)) != NULL) {
		const char *value = va_arg(list, const char *);

		assert(strpbrk(value, "\"\\\n") == NULL);
		add_all(text, between, name, "=\"");
		add_all(text, value, "\"", "");
		between = ",";
	}
	if (le != NULL) {
		add_all(text, between, "le=\"", le);
		text_add(text, "\"");
		between = ",";
	}
	text_add(text, between[0] == ',' ? "}" : "");
}

static void add_value(struct metrics *metrics, double value)
{
	char number[40];

	snprintf(number, sizeof(number), value == (double)(int64_t)value ? " %.0f\n" : " %.9g\n", value);
	text_add(&metrics->text, number);
	metrics->series++;
}

static void add_name(struct metrics *metrics, const char *end)
{
	add_all(&metrics->text, PREFIX, families[metrics->metric].name, end);
}

void metrics_add(struct metrics *metrics, double value, ...)
{
	enum metric_kind kind = families[metrics->metric].kind;
	va_list list;

	assert(kind != METRIC_HISTOGRAM);
	add_name(metrics, kind == METRIC_COUNTER ? "_total" : kind == METRIC_INFO ? "_info" : "");
	va_start(list, value);
	add_labels(&metrics->text, list, NULL);
	va_end(list);
	add_value(metrics, value);
}

void metrics_histogram(
	struct metrics *metrics, const struct histogram *histogram, const struct histogram_bounds *bounds, ...)
{
	uint64_t below = 0;
	va_list list;

	assert(families[metrics->metric].kind == METRIC_HISTOGRAM);
	for (uint32_t i = 0; i <= bounds->count; i++) {
		below += histogram->at[i];
		add_name(metrics, "_bucket");
		va_start(list, bounds);
		add_labels(&metrics->text, list, i == bounds->count ? "+Inf" : bounds->texts[i]);
		va_end(list);
		add_value(metrics, (double)below);
	}
	assert(below == histogram->count);
	for (unsigned i = 0; i < 2; i++) {
		add_name(metrics, i == 0 ? "_sum" : "_count");
		va_start(list, bounds);
		add_labels(&metrics->text, list, NULL);
		va_end(list);
		add_value(metrics, i == 0 ? (double)histogram->sum * bounds->unit : (double)histogram->count);
	}
}

void metrics_end(struct metrics *metrics)
{
	if (metrics->open)
		text_add(&metrics->text, "# EOF\n");
}

void metrics_document(struct text *text)
{
	text_add(text,
		"# Metrics\n\nEach node serves these metrics at `/metrics` ([HTTP API](../guides/http.md)) in "
		"the Prometheus text format, or as OpenMetrics\non request. Label values are regions, policies, feeds "
		"and the words listed below, never keys, clients or shards.\n\nAlert rules are in "
		"`deploy/prometheus/rules.yml` and a dashboard is in "
		"`deploy/grafana/domicile.json`.\n`domiciled --list-metrics` generates this page from "
		"`server/metrics/metrics.h`.\n\n| Metric | Type | Labels | Description |\n|---|---|---|---|\n");
	for (unsigned i = 0; i < METRICS; i++) {
		const struct metric_family *family = &families[i];
		const char *end = family->kind == METRIC_COUNTER ? "_total"
				  : family->kind == METRIC_INFO	 ? "_info"
								 : "";

		add_all(text, "| `" PREFIX, family->name, end);
		add_all(text, "` | ", kinds[family->kind], " | ");
		add_all(text, family->labels, " | ", family->what);
		text_add(text, " |\n");
	}
}
