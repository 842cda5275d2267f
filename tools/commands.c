/* The list of domctl's command groups (tools/table/), which drives the parser, help, completion and the reference. */
#include "tools/cli/command.h"

#include <stdlib.h>
#include <string.h>

#include "tools/table/table.h"

/* In the order of help and the reference. */
static const struct command_group *const groups[] = {
	&overview_group,
	&cluster_group,
	&placement_group,
	&keys_group,
	&feeds_group,
	&access_group,
	&credentials_group,
	&maintenance_group,
	&rules_group,
	&encryption_group,
	&compliance_group,
	&utility_group,
};

size_t command_total(void)
{
	size_t total = 0;

	for (size_t i = 0; i < sizeof(groups) / sizeof(groups[0]); i++)
		total += groups[i]->count;
	return total;
}

const struct command *command_at(size_t position)
{
	for (size_t i = 0; i < sizeof(groups) / sizeof(groups[0]); i++) {
		if (position < groups[i]->count)
			return &groups[i]->commands[position];
		position -= groups[i]->count;
	}
	abort();
}

/* Of those that have verbs. */
static const struct {
	const char *noun, *summary;
} nouns[] = {
	{ "cluster", "set up, inspect and upgrade a cluster" },
	{ "region", "add, drain, fence and remove regions" },
	{ "node", "inspect, drain and decommission nodes" },
	{ "policy", "manage the rules for where keys are stored, read and written" },
	{ "binding", "assign prefixes and keys to policies" },
	{ "shard", "inspect, move, split and merge shards" },
	{ "key", "read, write, watch and locate keys" },
	{ "subject", "set, move and erase the homes of customers and other subjects" },
	{ "alias", "find subjects by unique second names, such as email addresses" },
	{ "feed", "deliver every change to another system, without gaps" },
	{ "access", "manage who may read, write and administer" },
	{ "autopilot", "inspect and pause automatic placement" },
	{ "backup", "back up and restore the cluster" },
	{ "restore", "follow and cancel what `backup restore` has started" },
	{ "operation", "track and cancel long-running operations" },
	{ "rules", "require administrators' signatures on the rules" },
	{ "encryption", "inspect and rotate the keys that encrypt the nodes' files" },
	{ "audit", "inspect and verify the residency ledgers" },
	{ "report", "generate compliance reports" },
	{ "residency", "search disks for misplaced data" },
	{ "cert", "manage certificates and certificate authorities" },
	{ "debug", "collect diagnostics" },
};

const char *noun_summary(const char *noun)
{
	for (size_t i = 0; i < sizeof(nouns) / sizeof(nouns[0]); i++) {
		if (strcmp(nouns[i].noun, noun) == 0)
			return nouns[i].summary;
	}
	return command_find(noun, NULL) == NULL ? NULL : command_find(noun, NULL)->summary;
}
