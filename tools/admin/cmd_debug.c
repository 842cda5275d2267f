/* tools/cmd_debug.c: domctl debug bundle: the cluster as it is, in one file, for those who help from afar.
 *
 * No byte of a key is in it. Nodes tell of none; the map has the prefixes of bindings, with which keys begin: they are
 * hidden in it before anything is made of it. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "client/view/diagnosis.h"
#include "client/view/pages.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"
#include "tools/admin/tar.h"

enum { TIMEOUT_MS = 3000 };

struct bundle {
	const struct cluster_map *map;
	struct statuses *statuses, *slow; /* what nodes say of themselves; all that their slow logs have */
	struct tar tar;
	char folder[48]; /* that it unpacks to */
};

/* The same text for the same prefix in each bundle of the cluster, and nobody who has not its map can try prefixes. */
static void hide_prefix(const struct cluster_map *map, struct map_binding *binding)
{
	struct hash128 hash = hash_keyed(bytes_of(binding->prefix, binding->prefix_size), map->hash_secret);

	binding->prefix_size = (uint16_t)snprintf((char *)binding->prefix, sizeof(binding->prefix),
		"hidden-%016llx%016llx", (unsigned long long)hash.high, (unsigned long long)hash.low);
}

static void hide_keys(struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->binding_count; i++) {
		if (!map->bindings[i].exact && map->bindings[i].prefix_size > 0)
			hide_prefix(map, &map->bindings[i]);
	}
	for (uint32_t i = 0; i < map->operation_count; i++) {
		if (map->operations[i].kind == OPERATION_BINDING)
			snprintf(map->operations[i].text, sizeof(map->operations[i].text),
				"(left out: it names a prefix)");
	}
}

/* --- its files -------------------------------------------------------------------------------------------- */

static void add_file(struct bundle *bundle, const char *name, const char *text)
{
	char path[100];

	snprintf(path, sizeof(path), "%s/%s", bundle->folder, name);
	tar_add(&bundle->tar, path, bytes_text(text));
}

/* Takes the JSON over. */
static void add_json(struct bundle *bundle, const char *name, json_t *json)
{
	char file[40], *text = json_dumps(json, JSON_INDENT(2));

	if (text == NULL)
		abort();
	snprintf(file, sizeof(file), "%s.json", name);
	add_file(bundle, file, text);
	free(text);
	json_decref(json);
}

static void add_advice(struct bundle *bundle, uint32_t took_ms)
{
	static struct health health;

	health_of(bundle->map, bundle->statuses, &health);
	add_json(bundle, "doctor",
		json_envelope("AdviceList", bundle->map->name,
			diagnosis_items(bundle->map, bundle->statuses, &health, clock_wall_us(), took_ms)));
}

static void add_nodes(struct bundle *bundle)
{
	for (uint32_t i = 0; i < bundle->statuses->count; i++) {
		const struct node_status *status = &bundle->statuses->at[i];
		char name[32];

		snprintf(name, sizeof(name), "node-%llu", (unsigned long long)status->node);
		if (status->json != NULL)
			add_json(bundle, name, json_incref(status->json));
	}
}

/* Of a node that does not answer there is none, as README.txt says. */
static void add_metrics(void *arg, uint32_t at, struct bytes answer, const char *why)
{
	struct bundle *bundle = arg;
	char path[100];

	if (why != NULL)
		return;
	snprintf(path, sizeof(path), "%s/node-%llu.metrics", bundle->folder,
		(unsigned long long)bundle->map->nodes[at].id);
	tar_add(&bundle->tar, path, answer);
}

static void list_nodes(const struct bundle *bundle, FILE *out)
{
	for (uint32_t i = 0; i < bundle->statuses->count; i++) {
		const struct node_status *status = &bundle->statuses->at[i], *slow = &bundle->slow->at[i];
		char label[PLACE_TEXT_MAX];

		node_label(bundle->map, status->node, label);
		fprintf(out, "  %llu  %s  ", (unsigned long long)status->node, label);
		if (status->json == NULL)
			fprintf(out, "DID NOT ANSWER: %s\n", status->why);
		else if (slow->json == NULL)
			fprintf(out, "version %s; ITS SLOW LOG IS MISSING: %s\n", field_text(status->json, "version"),
				slow->why);
		else
			fprintf(out, "version %s\n", field_text(status->json, "version"));
	}
}

static void add_readme(struct bundle *bundle, const char *made_at)
{
	char *text = NULL;
	size_t size;
	FILE *out = open_memstream(&text, &size);

	if (out == NULL)
		abort();
	fprintf(out,
		"Domicile cluster %s at %s, by domctl " DOMICILE_VERSION
		". Feature level %u, epoch %llu of the map.\n\n"
		"Nodes:\n",
		bundle->map->name, made_at, bundle->map->feature_level, (unsigned long long)bundle->map->epoch);
	list_nodes(bundle, out);
	fprintf(out, "\n"
		     "Contents, in the format of `domctl -o json` (schemas: docs/schema/KIND.json):\n"
		     "  doctor.json  AdviceList\n");
	for (size_t i = 0; i < PAGES; i++)
		fprintf(out, "  %s.json  %s\n", pages_list[i].name, pages_list[i].kind);
	fprintf(out, "  node-ID.json  the node's raw status\n"
		     "  node-ID.metrics  its Prometheus metrics\n\n"
		     "The bundle includes node names, places and addresses, and policy names.\n\n"
		     "Left out:\n"
		     "  keys and values. Each binding prefix is replaced by a keyed hash, hidden-..., which is\n"
		     "  the same in all bundles of this cluster. Operation texts with a prefix are removed.\n"
		     "  configuration and logs, which stay on the nodes. Logs contain no keys or values.\n");
	if (fclose(out) != 0)
		abort();
	add_file(bundle, "README.txt", text);
	free(text);
}

/* --- the command ------------------------------------------------------------------------------------------ */

static int write_bundle(
	const struct invocation *invocation, struct session *session, struct bundle *bundle, uint32_t took_ms)
{
	const char *path = invocation->arguments[0];
	uint64_t now_us = clock_wall_us();
	json_t *made_at = json_time_us(now_us);
	const char *at;

	at = json_string_value(made_at); /* 2026-12-22T13:27:05... */
	snprintf(bundle->folder, sizeof(bundle->folder), "domicile-%.10s-%.2s%.2s%.2s", at, at + 11, at + 14, at + 17);
	if (!tar_open(&bundle->tar, path, now_us / 1000000)) {
		json_decref(made_at);
		return fail(
			invocation, "DOM-D003", "the bundle cannot be written", NULL, "%s: %s", path, strerror(errno));
	}
	add_readme(bundle, at);
	json_decref(made_at);
	add_advice(bundle, took_ms);
	for (size_t i = 0; i < PAGES; i++) {
		const struct page *page = &pages_list[i];
		const bool slow = strcmp(page->name, "slow") == 0;

		add_json(bundle, page->name,
			json_envelope(page->kind, bundle->map->name,
				page->items(bundle->map, slow ? bundle->slow : bundle->statuses)));
	}
	add_nodes(bundle);
	session_ask_each(session, "metrics.read", TIMEOUT_MS, add_metrics, bundle);
	if (!tar_close(&bundle->tar))
		return fail(invocation, "DOM-D003", "the bundle was only partly written", NULL, "%s", path);
	return EXIT_OK;
}

int run_debug_bundle(const struct invocation *invocation)
{
	static struct statuses statuses, slow;
	struct bundle bundle = { .statuses = &statuses, .slow = &slow };
	const uint32_t timeout_ms = invocation->timeout_ms < TIMEOUT_MS ? invocation->timeout_ms : TIMEOUT_MS;
	struct session session;
	uint64_t begin_ns;
	uint32_t took_ms;
	int code = session_open_with_map(&session, invocation, AS_ADMIN);

	if (code != EXIT_OK)
		return code;
	hide_keys(session.map);
	bundle.map = session.map;
	begin_ns = clock_boot_ns();
	session_statuses(&session, timeout_ms, &statuses);
	took_ms = (uint32_t)((clock_boot_ns() - begin_ns) / 1000000);
	session_ask_all(&session, "slow.read", timeout_ms, &slow);
	code = write_bundle(invocation, &session, &bundle, took_ms);
	if (code == EXIT_OK) {
		if (!invocation->quiet)
			printf("%s has no keys and no values; its README.txt lists the contents\n",
				invocation->arguments[0]);
		code = session_silent_nodes(&session, &statuses);
		if (code == EXIT_OK)
			code = session_silent_nodes(&session, &slow);
	}
	statuses_free(&statuses);
	statuses_free(&slow);
	session_close(&session);
	return code;
}
