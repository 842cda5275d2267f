/* tools/cmd_region.c: domctl region and domctl node. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/units.h"
#include "policy/placement/latency.h"
#include "tools/admin/change_region.h"
#include "tools/admin/damage_table.h"
#include "tools/admin/rule_checks.h"
#include "tools/cli/errors.h"
#include "tools/cli/form.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"
#include "client/view/items.h"
#include "wire/certificate.h"

enum { STATUS_TIMEOUT_MS = 3000, PEM_SIZE_MAX = 16384 };

/* --- adding ------------------------------------------------------------------------------------------ */

int authority_load(
	const struct invocation *invocation, const char *path, uint8_t der[CERTIFICATE_SIZE_MAX], uint32_t *size)
{
	char pem[PEM_SIZE_MAX];
	FILE *file = fopen(path, "rbe");
	size_t pem_size = file == NULL ? 0 : fread(pem, 1, sizeof(pem), file), der_size = 0;

	if (file != NULL)
		fclose(file);
	enum status status = pem_size == sizeof(pem) ? STATUS_INVALID
						     : certificate_pem_to_der(bytes_of(pem, pem_size), der,
							       CERTIFICATE_SIZE_MAX, &der_size);
	if (status == STATUS_TOO_LARGE)
		return fail(invocation, "DOM-D003", "the CA certificate is too large",
			"reissue it with an EC key or fewer extensions",
			"%s: the cluster map holds at most %d bytes of DER", path, CERTIFICATE_SIZE_MAX);
	if (status != STATUS_OK)
		return fail(invocation, "DOM-D003", "cannot read the CA certificate",
			"pass --ca FILE, a PEM certificate from `domctl cert create-ca`", "%s", path);
	*size = (uint32_t)der_size;
	return EXIT_OK;
}

int change_region_make(const struct invocation *invocation, const struct site *site, const char *ca_file,
	double latitude, double longitude, struct map_region *region)
{
	int code = authority_load(invocation, ca_file, region->ca_der, &region->ca_size);

	if (code != EXIT_OK)
		return code;
	region->site = *site;
	region->latitude = latitude;
	region->longitude = longitude;
	snprintf(region->name, sizeof(region->name), "%s", place_last(&site->place));
	return EXIT_OK;
}

static bool parse_coordinates(const char *text, double *latitude, double *longitude)
{
	char *end;

	*latitude = strtod(text, &end);
	if (end == text || *end != ',')
		return false;
	text = end + 1;
	*longitude = strtod(text, &end);
	return end != text && *end == '\0' && fabs(*latitude) <= 90 && fabs(*longitude) <= 180;
}

int change_region_fill(const struct invocation *invocation, const char *place, struct map_region *region)
{
	const char *ca = flag_text(invocation, "ca"), *at = flag_text(invocation, "at"), *why = "";
	double latitude = NAN, longitude = NAN;
	struct site site = { 0 };

	if (ca == NULL)
		return fail(invocation, "DOM-U003", "--ca is required",
			"pass --ca FILE, the certificate of the region's CA", NULL);
	if (!place_parse(place, &site.place, &why))
		return fail(invocation, "DOM-U003", "invalid region place",
			"write a path from broad to specific, such as eu/ie/eu-west-1", "'%s': %s", place, why);
	if (at != NULL && !parse_coordinates(at, &latitude, &longitude))
		return fail(invocation, "DOM-U003", "invalid coordinates",
			"pass latitude and longitude in degrees, such as --at 53.35,-6.26", "%s", at);
	for (int i = flag_next(invocation, "tag", -1); i >= 0; i = flag_next(invocation, "tag", i)) {
		const char *tag = invocation->given[i].value;

		if (site.tag_count == TAGS_MAX)
			return fail(invocation, "DOM-U003", "too many tags", "pass --tag at most 8 times", NULL);
		if (!tag_parse(tag, site.tags[site.tag_count], &why))
			return fail(
				invocation, "DOM-U003", "invalid tag", "write --tag cloud=aws", "'%s': %s", tag, why);
		site.tag_count++;
	}
	return change_region_make(invocation, &site, ca, latitude, longitude, region);
}

int run_region_add(const struct invocation *invocation)
{
	static struct change change;
	struct change_answer answer;
	struct session session;
	int code;

	memset(&change, 0, sizeof(change));
	change.kind = CHANGE_REGION_ADD;
	code = change_region_fill(invocation, invocation->arguments[0], &change.region);
	if (code != EXIT_OK)
		return code;
	code = session_open_with_map(&session, invocation, AS_ADMIN);
	if (code == EXIT_OK)
		code = rules_check_new_region(&session, &change.region);
	if (code == EXIT_OK)
		code = session_change(&session, &change, "the region was not added", &answer);
	if (code == EXIT_OK) {
		rules_warn_new_region(session.map, &change.region);
		code = session_report_change(&session, "region add", &answer);
	}
	session_close(&session);
	return code;
}

/* --- regions ----------------------------------------------------------------------------------------- */

int run_region_list(const struct invocation *invocation)
{
	static const struct column columns[] = { { .title = "REGION", .field = "name" },
		{ .title = "PLACE", .field = "place" }, { .title = "NODES", .field = "nodes", .right = true },
		{ .title = "SERVICE", .field = "service" }, { .title = "TAGS", .field = "tags" },
		{ .title = "LAT", .field = "latitude", .right = true, .wide = true },
		{ .title = "LON", .field = "longitude", .right = true, .wide = true },
		{ .title = "CA KEY", .field = "ca_spki_sha256", .wide = true }, { 0 } };
	struct session session;
	json_t *items;
	int code = session_open_with_map(&session, invocation, AS_READER);

	if (code == EXIT_OK) {
		items = json_array();
		for (uint32_t i = 0; i < session.map->region_count; i++)
			json_array_append_new(items, region_item(session.map, i));
		code = output_items(invocation, "RegionList", session_cluster(&session), items, columns, "name");
	}
	session_close(&session);
	return code;
}

static void print_matrix(const struct cluster_map *map, const struct rtt_matrix *matrix)
{
	printf("%s%-18s", paint(stdout, PAINT_HEAD), "RTT ms");
	for (uint32_t j = 0; j < matrix->count; j++)
		printf("  %14.14s", map->regions[j].name);
	printf("%s\n", paint(stdout, PAINT_OFF));
	for (uint32_t i = 0; i < matrix->count; i++) {
		printf("%-18.18s", map->regions[i].name);
		for (uint32_t j = 0; j < matrix->count; j++) {
			if (matrix->us[i][j] == LATENCY_UNKNOWN)
				printf("  %14s", "-");
			else
				printf("  %14.1f", matrix->us[i][j] / 1000.0);
		}
		printf("\n");
	}
}

int run_region_rtt(const struct invocation *invocation)
{
	static const struct column columns[] = { { .title = "FROM", .field = "from" }, { .title = "TO", .field = "to" },
		{ .title = "RTT MS", .field = "rtt_ms", .right = true },
		{ .title = "FIBRE MS", .field = "floor_ms", .right = true },
		{ .title = "RATIO", .field = "ratio", .right = true }, { .title = "CONNECTED", .field = "connected" },
		{ 0 } };
	static struct statuses statuses;
	static struct rtt_matrix matrix;
	struct session session;
	json_t *items;
	int code = session_open_with_map(&session, invocation, AS_READER);

	if (code == EXIT_OK) {
		session_statuses(&session, STATUS_TIMEOUT_MS, &statuses);
		statuses_rtt(&statuses, session.map, &matrix);
		items = rtt_items(session.map, &statuses);
		if (!output_machine(invocation, "RttMatrix", session_cluster(&session), items, "rtt_ms")) {
			if (flag_given(invocation, "floor") || invocation->output == OUTPUT_WIDE)
				output_table(stdout, items, columns, true);
			else
				print_matrix(session.map, &matrix);
		}
		json_decref(items);
		statuses_free(&statuses);
	}
	session_close(&session);
	return code;
}

/* --- nodes ------------------------------------------------------------------------------------------- */

int run_node_list(const struct invocation *invocation)
{
	static const struct column columns[] = { { .title = "ID", .field = "id", .right = true },
		{ .title = "PLACE", .field = "place" }, { .title = "STATE", .field = "health" },
		{ .title = "SERVICE", .field = "service" }, { .title = "META", .field = "meta" },
		{ .title = "REPLICAS", .field = "replicas", .right = true },
		{ .title = "LEADS", .field = "leads", .right = true },
		{ .title = "EPOCH", .field = "map_epoch", .right = true }, { .title = "ADDRESS", .field = "address" },
		{ .title = "CONDITIONS", .field = "conditions" }, { .title = "HOST", .field = "host", .wide = true },
		{ .title = "WHY", .field = "why", .wide = true }, { 0 } };
	static struct statuses statuses;
	struct session session;
	json_t *items;
	int code = session_open_with_map(&session, invocation, AS_READER);

	if (code == EXIT_OK) {
		items = json_array();
		session_statuses(&session, STATUS_TIMEOUT_MS, &statuses);
		for (uint32_t i = 0; i < session.map->node_count; i++)
			json_array_append_new(items, node_item(session.map, &statuses, &session.map->nodes[i]));
		code = output_items(invocation, "NodeList", session_cluster(&session), items, columns, "id");
		statuses_free(&statuses);
	}
	session_close(&session);
	return code;
}

static void print_node(const json_t *item)
{
	static const struct column replicas[] = { { .title = "SHARD", .field = "shard", .right = true },
		{ .title = "MEMBER", .field = "member" }, { .title = "ROLE", .field = "role" },
		{ .title = "TERM", .field = "term", .right = true },
		{ .title = "LAST", .field = "last", .right = true },
		{ .title = "COMMIT", .field = "commit", .right = true },
		{ .title = "APPLIED", .field = "applied", .right = true }, { .title = "STATE", .field = "state" },
		{ 0 } };
	const json_t *addresses = json_object_get(item, "addresses"), *address, *condition,
		     *status = json_object_get(item, "status");
	size_t at;

	printf("node %s   %s   %s   service %s   meta %s\n", field_text(item, "id"), field_text(item, "place"),
		field_text(item, "health"), field_text(item, "service"), field_text(item, "meta"));
	json_array_foreach(addresses, at, address)
	{
		printf("address   %s%s%s\n", field_text(address, "address"),
			field_text(address, "from")[0] == '\0' ? "" : "   from ", field_text(address, "from"));
	}
	json_array_foreach(json_object_get(item, "conditions"), at, condition)
	{
		printf("condition %s: %s\n", field_text(condition, "name"), field_text(condition, "detail"));
	}
	if (!json_is_true(json_object_get(item, "alive")))
		printf("why       %s\n", field_text(item, "why"));
	if (json_is_object(status)) {
		printf("residency %llu violations, %llu refused\n\n",
			(unsigned long long)field_u64(status, "residency.violation_total"),
			(unsigned long long)field_u64(status, "residency.refused_total"));
		output_table(stdout, json_object_get(status, "replicas"), replicas, false);
	}
	if (field_of(status, "damage") != NULL) {
		printf("\n");
		damage_table_print(json_object_get(item, "damage"), field_u64(status, "damage.omitted"));
	}
}

int run_node_show(const struct invocation *invocation)
{
	static struct statuses statuses;
	const struct map_node *node = NULL;
	struct session session;
	json_t *items = json_array(), *item;
	int code = session_open_with_map(&session, invocation, AS_READER);

	if (code == EXIT_OK && (node = session_node(&session, invocation->arguments[0])) == NULL)
		code = EXIT_NOT_FOUND;
	if (code == EXIT_OK) {
		session_statuses(&session, STATUS_TIMEOUT_MS, &statuses);
		item = node_item(session.map, &statuses, node);
		for (uint32_t i = 0; i < statuses.count; i++) {
			if (statuses.at[i].node == node->id)
				set(item, "status",
					statuses.at[i].json == NULL ? json_null() : json_incref(statuses.at[i].json));
		}
		json_array_append_new(items, item);
		if (!output_machine(invocation, "Node", session_cluster(&session), items, "id"))
			print_node(item);
		statuses_free(&statuses);
	}
	json_decref(items);
	session_close(&session);
	return code;
}
