/* tools/explain.c: domctl key explain: what would happen to an operation, from the map and what nodes measured. The
 * key is not sent, only the hash of its subject if it has one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tools/cli/errors.h"
#include "tools/cli/form.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"
#include "client/view/explanation.h"
#include "client/view/json.h"
#include "client/view/names.h"
#include "tools/cli/subject_home.h"
#include "policy/map/subject.h"

enum { STATUS_TIMEOUT_MS = 3000, RULES_WIDTH = 88 };

static void print_path(const struct explanation *explanation, const char *head)
{
	const struct cluster_map *map = explanation->map;
	const struct latency_estimate *estimate = &explanation->path.estimate;
	uint32_t total = explanation->write ? estimate->write_us : estimate->read_us;
	uint32_t floor = explanation->write ? estimate->write_floor_us : estimate->read_floor_us;
	char label[PLACE_TEXT_MAX], leader[PLACE_TEXT_MAX];

	if (total == LATENCY_UNKNOWN || explanation->region < 0)
		return;
	node_label(map, explanation->path.nearest, label);
	node_label(map, explanation->leader, leader);
	if (explanation->write)
		printf("%-10s replica %s, leader %s\n%-10s %.1f ms expected, floor %.1f ms; through the leader %.1f + "
		       "%.1f ms\n",
			head, label, leader, "", total / 1000.0, floor / 1000.0, estimate->to_leader_us / 1000.0,
			estimate->commit_us / 1000.0);
	else
		printf("%-10s replica %s, which %s: %.1f ms expected, floor %.1f ms\n", head, label,
			total == floor ? "reads locally" : "asks the leader", total / 1000.0, floor / 1000.0);
}

static void print_ms(const json_t *item, const char *field, const char *allowed)
{
	const json_t *value = json_object_get(item, field);

	if (json_is_real(value))
		printf("%9.1f", json_real_value(value));
	else
		printf("%9s", json_is_true(json_object_get(item, allowed)) ? "-" : "refused");
}

static void print_regions(const json_t *item)
{
	const json_t *regions = json_object_get(item, "regions"), *region;
	size_t at;

	json_array_foreach(regions, at, region)
	{
		if (at == 0)
			printf("%-10s %-20s %9s%9s%9s%9s\n", "ms from", "", "write", "floor", "read", "floor");
		printf("%-10s %-20s ", "", field_text(region, "region"));
		print_ms(region, "write_ms", "may_write");
		print_ms(region, "write_floor_ms", "may_write");
		print_ms(region, "read_ms", "may_read");
		print_ms(region, "read_floor_ms", "may_read");
		printf("\n");
	}
}

static void print_replicas(const json_t *item)
{
	const json_t *replicas = json_object_get(item, "replicas"), *replica;
	size_t at;

	json_array_foreach(replicas, at, replica)
	{
		printf("%-10s %-28s %s%s   (%s)\n", at == 0 ? "replicas" : "", field_text(replica, "label"),
			json_is_true(json_object_get(replica, "leads")) ? "leader, " : "", field_text(replica, "duty"),
			field_text(replica, "place"));
	}
}

/* Broken at its semicolons, so that it stands in 90 columns. */
static void print_rules(const char *rules)
{
	size_t column = 0;

	for (const char *at = rules; *at != '\0';) {
		size_t size = strcspn(at, ";");

		size += at[size] == ';' ? 1 : 0;
		if (column == 0 || column + size > RULES_WIDTH) {
			printf("%s%-10s ", column == 0 ? "" : "\n", column == 0 ? "rules" : "");
			at += *at == ' ' ? 1 : 0;
			size = strcspn(at, ";") + (at[strcspn(at, ";")] == ';' ? 1 : 0);
			column = 11;
		}
		printf("%.*s", (int)size, at);
		column += size;
		at += size;
	}
	printf("\n");
}

static void print_subject(const struct explanation *explanation, const json_t *subject)
{
	if (subject == NULL)
		return;
	const char *label = explanation->home_assumed ? "assumed home " : "home ";
	printf("subject    %s   %s%s   directory %s\n", field_text(subject, "name"),
		explanation->home == NULL ? "no home" : label, field_text(subject, "home"),
		field_text(subject, "directory"));
}

/* Without a home, the explanation is for the one that a first write would give it. */
static int find_home(const struct session *session, struct explanation *explanation)
{
	const char *name = flag_text(session->invocation, "home");
	struct subject subject;

	if (subject_of_key(session->map, explanation->key, &subject) != SUBJECT_KEY_USER)
		return EXIT_OK;
	const int code = name != NULL ? subject_home_named(session, subject.binding, name, &explanation->home)
				      : subject_home_lookup(session, explanation->key, &explanation->home);
	explanation->home_assumed = name != NULL || explanation->home == NULL;
	if (explanation->home == NULL)
		explanation->home = map_policy_find(session->map, subject.binding->default_home);
	return code;
}

static void print_explanation(const struct explanation *explanation, const json_t *item)
{
	const struct judgement *judgement = &explanation->judgement;
	const char *op = explanation->write ? "write" : "read";
	const char *from = explanation->from.text[0] == '\0' ? "an administrator" : explanation->from.text;

	printf("key        %s   hash %s%s%s\n", field_text(item, "key"), field_text(item, "hash"),
		judgement->shard == NULL ? "" : "   shard ", field_text(item, "shard"));
	print_subject(explanation, json_object_get(item, "subject"));
	if (judgement->policy != NULL) {
		printf("policy     %s epoch %llu   by %s", judgement->policy->name,
			(unsigned long long)judgement->policy->epoch, field_text(item, "binding"));
		if (explanation->matching > 1)
			printf(" (longest of %u)", explanation->matching);
		printf("\n");
		print_rules(field_text(item, "rules"));
	}
	print_replicas(item);
	if (judgement->policy != NULL)
		printf("ack        %s   survive: %s%s%s\n", field_text(item, "ack"), field_text(item, "survive"),
			judgement->policy->lead_in.count == 0 ? "" : "   lead_in: ", field_text(item, "lead_in"));
	if (judgement->code == NULL) {
		printf("%-10s from %s: %sallowed%s by %s\n", op, from, paint(stdout, PAINT_GOOD),
			paint(stdout, PAINT_OFF), judgement->rule);
		print_path(explanation, "path");
		print_regions(item);
		return;
	}
	printf("%-10s from %s: %sREFUSED%s before any byte leaves the client\n", op, from, paint(stdout, PAINT_BAD),
		paint(stdout, PAINT_OFF));
	printf("%-10s %s\n", "rule", judgement->rule);
	printf("%-10s %s\n", "fix", judgement->cure);
	print_path(explanation, "if allowed");
	print_regions(item);
}

static int show(const struct session *session, struct explanation *explanation)
{
	json_t *items = json_array(), *item = explanation_item(explanation);

	json_array_append_new(items, item);
	if (!output_machine(session->invocation, "Explanation", session_cluster(session), items, "allowed"))
		print_explanation(explanation, item);
	json_decref(items);
	return explanation->judgement.code == NULL ? EXIT_OK : EXIT_RESIDENCY;
}

int run_key_explain(const struct invocation *invocation)
{
	static struct explanation explanation;
	static struct statuses statuses;
	const char *op = flag_text(invocation, "op"), *from = flag_text(invocation, "from");
	struct owned_bytes key;
	struct session session;
	int code = argument_key(invocation, invocation->arguments[0], &key);

	if (code != EXIT_OK)
		return code;
	code = session_open_with_map(&session, invocation, from != NULL ? AS_READER : AS_CLIENT);
	explanation = (struct explanation){ .map = session.map,
		.key = owned(&key),
		.form = form_of(invocation, "key-format"),
		.write = op != NULL && strcmp(op, "put") == 0,
		.from = session.place };
	if (code == EXIT_OK && from != NULL && !explanation_from(session.map, from, &explanation.from))
		code = fail(invocation, "DOM-M001", "no such region",
			"use a region from `domctl region list`, or a full place such as eu/ie/eu-west-1", "%s", from);
	if (code == EXIT_OK)
		code = find_home(&session, &explanation);
	if (code == EXIT_OK) {
		session_statuses(&session, STATUS_TIMEOUT_MS, &statuses);
		explain(&explanation, &statuses);
		statuses_free(&statuses);
		judge_without_home(&explanation.judgement, explanation.home);
		code = show(&session, &explanation);
	}
	free(key.data);
	session_close(&session);
	return code;
}
