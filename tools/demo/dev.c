/* `domctl dev`: one persistent node for application development, run by the demo's process supervisor. */
#include <math.h>

#include "tools/demo/demo.h"

static const struct topology one_node = {
	.name = "dev",
	.region_count = 1,
	.nodes_per_region = 1,
	.regions = { { .name = "local", .site.place.text = "dev/local", .latitude = NAN, .longitude = NAN } },
};

int run_dev(const struct invocation *invocation)
{
	const char *redis = flag_text(invocation, "redis");

	if (invocation->separator == 0 || invocation->arguments[0][0] == '\0')
		return fail(invocation, "DOM-U004", "dev needs a data directory", "domctl dev ./data", NULL);
	if (invocation->separator > 1)
		return fail(invocation, "DOM-U004", "dev takes one directory", "put the command after --",
			"unexpected argument '%s'", invocation->arguments[1]);

	const struct demo_options options = {
		.cluster = "dev",
		.directory = invocation->arguments[0],
		.redis = redis != NULL ? redis : "127.0.0.1:0",
		.policies = "policies: { default: { store_in: ['*'], copies: 1 } }\n"
			    "bindings: { '': default }\n",
		/* A restarted node waits for its previous lease to expire before it serves requests. */
		.settings = "lease: 300ms\nheartbeat: 50ms\njournal: { segment: 16MiB }\n",
		.serve_only = true,
	};
	return demo_launch(invocation, &one_node, &options);
}
