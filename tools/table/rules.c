/* domctl's commands for signed rules. */
#include "tools/table/table.h"

FLAG(force_signing, "force", 0, FLAG_SWITCH, NULL, "sign even if nodes reject the rules or have others");

static const struct command commands[] = {
	{ .noun = "rules",
		.verb = "enable",
		.summary = "sign the rules, and require a signature on every change of them",
		.detail =
			"The rules are the policies, bindings, regions, CAs, backup targets and access rights. Review\n"
			"them first: they are signed as they are. Every node must be running and have your admin CA\n"
			"in its cas.pem. From then on, domctl signs each change with admin.key.",
		.example = "domctl rules enable",
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_rules_enable },
	{ .noun = "rules",
		.verb = "status",
		.summary = "show who signed the rules, and what each node has verified",
		.detail = "Exits with 14 if a node is unreachable, behind, or rejects the map.",
		.example = "domctl rules status",
		.kind = "SignedRules",
		.run = run_rules_status },
	{ .noun = "rules",
		.verb = "sign",
		.summary = "sign the current rules again with your certificate",
		.detail =
			"Run it before you revoke the last signer's certificate. With --force, nodes accept the rules\n"
			"whichever ones they verified before, so review them first. Rules that every node rejects\n"
			"also need --confirm with the ID that `domctl rules status` shows.",
		.example = "domctl rules sign",
		.flags = FLAGS(&flag_force_signing),
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_rules_sign },
	{ .noun = "rules",
		.verb = "disable",
		.summary = "stop requiring signatures",
		.detail = "This change is signed too.",
		.example = "domctl rules disable",
		.kind = "ChangeResult",
		.mutates = true,
		.run = run_rules_disable },
};

const struct command_group rules_group = COMMAND_GROUP(commands);
