/* Asks nodes for the state of their encryption, once or until all files are rewritten. Functions that return int have
 * printed their failure, and return its exit code. */
#ifndef DOMICILE_TOOLS_ADMIN_ENCRYPTION_SURVEY_H
#define DOMICILE_TOOLS_ADMIN_ENCRYPTION_SURVEY_H

#include "client/view/encryption.h"
#include "tools/cli/session.h"

struct encryption_survey {
	struct session session;
	uint64_t policy;	/* ID from --policy; 0 for all. */
	bool all_nodes;		/* `nodes` follows the map. */
	bool awaits_retirement; /* A node that still has an older data key counts as rewriting. */
	uint32_t count;
	uint64_t nodes[MAP_NODES_MAX];
	/* The last answers, in the order of `nodes`. */
	enum encryption_verdict verdicts[MAP_NODES_MAX];
	json_t *items; /* Of EncryptionStatus. */
};

/* Connects, and asks the nodes that --policy and --node select. Call encryption_survey_close() even if it fails. */
int encryption_survey_open(struct encryption_survey *survey, const struct invocation *invocation) MUST;
void encryption_survey_close(struct encryption_survey *survey);
/* Sends a verb to nodes[at]. The caller frees the call. */
dom_call *encryption_survey_call(
	const struct encryption_survey *survey, uint32_t at, const char *verb, struct bytes body);
/* Fetches the map and asks again. */
int encryption_survey_repeat(struct encryption_survey *survey) MUST;
/* Repeats until all verdicts are good, or one is that waiting cannot change, or --timeout has passed. Sets *late in the
 * last case. */
int encryption_survey_wait(struct encryption_survey *survey, bool *late) MUST;
/* EXIT_OK if all verdicts are good. */
int encryption_survey_conclude(const struct encryption_survey *survey, bool late) MUST;

#endif
