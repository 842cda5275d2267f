/* tools/demo.c: domctl demo, from the map to its end: see tools/demo.h. Delay is switched on only when the cluster is
 * well, so that coming up does not take minutes, and the round trips are measured before anything is shown. */
#include "tools/demo/demo.h"

#include <libgen.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "tools/admin/bootstrap.h"
#include "tools/cli/advice.h"
#include "tools/cli/output.h"
#include "tools/admin/policies.h"
#include "client/view/health.h"
#include "tools/cli/wait.h"

enum { SETTLE_TIMEOUT_MS = 60000, STEP_MS = 50, STATUS_TIMEOUT_MS = 3000 };

static struct demo demo;

void demo_act(const struct demo *of, int region, struct invocation *invocation)
{
	static char endpoints[DEMO_REGIONS_MAX + 1][1024];

	*invocation = *of->invocation;
	invocation->output = OUTPUT_TABLE;
	invocation->dry_run = false;
	invocation->given_count = 0;
	invocation->timeout_ms = 10000;
	invocation->certs = of->certs;
	if (region < 0) {
		/* The first node, without delay: until it has begun the cluster no other one can answer. */
		snprintf(endpoints[DEMO_REGIONS_MAX], sizeof(endpoints[0]), "127.0.0.1:%u", of->nodes[0].port);
		invocation->endpoint = endpoints[DEMO_REGIONS_MAX];
		invocation->as_region = NULL;
		return;
	}
	demo_endpoints(of, (uint32_t)region, endpoints[region], sizeof(endpoints[0]));
	invocation->endpoint = endpoints[region];
	invocation->as_region = of->topology.regions[region].name;
}

void demo_endpoints(const struct demo *of, uint32_t region, char *out, size_t capacity)
{
	struct text text;

	text_init(&text, out, capacity);
	for (uint32_t i = 0; i < of->node_count; i++) {
		const struct demo_node *node = &of->nodes[i];

		if (node->region != region)
			continue;
		text_add(&text, text.size == 0 ? "127.0.0.1:" : ",127.0.0.1:");
		text_add_u64(&text, of->proxied ? node->from_port[region] : node->port);
	}
}

/* --- the plan ---------------------------------------------------------------------------------------- */

static int load_topology(const struct invocation *invocation, const char *name, struct topology *topology)
{
	static struct config_errors errors;
	char text[CONFIG_ERROR_TEXT_MAX];

	if (!topology_builtin(name, topology)) {
		config_errors_init(&errors);
		if (strchr(name, '/') == NULL && strchr(name, '.') == NULL && access(name, R_OK) != 0) {
			uint32_t count;
			const char *const *names = topology_builtin_names(&count),
					  *nearest = text_nearest(name, names, count);
			char cure[128];

			snprintf(cure, sizeof(cure),
				nearest == NULL ? "lan3, eu3, wan3, wan5, or a map file" : "did you mean %s?", nearest);
			return fail(
				invocation, "DOM-D002", "no such map", cure, "%s is neither built in nor a file", name);
		}
		if (!topology_load(name, topology, &errors)) {
			for (uint32_t i = 0; i < errors.count; i++)
				fprintf(stderr, "%s\n", config_error_format(&errors.at[i], text, sizeof(text)));
			return fail(invocation, "DOM-D002", "the map file is invalid", "fix the errors above", NULL);
		}
	}
	if (topology->region_count > DEMO_REGIONS_MAX)
		return fail(invocation, "DOM-D002", "the map has too many regions", "use at most 7", "it has %u",
			topology->region_count);
	return EXIT_OK;
}

/* "eu-west-1-n2" at "eu/ie/eu-west-1/b/n2": each node of a region has a zone of its own. */
static void name_node(uint32_t region, uint32_t k, char *name, size_t name_size, char *place, size_t place_size)
{
	const char zone[] = { '/', (char)('a' + k), '/', '\0' };
	struct text text;

	text_init(&text, name, name_size);
	text_add(&text, demo.topology.regions[region].name);
	text_add(&text, "-n");
	text_add_u64(&text, k + 1);
	text_init(&text, place, place_size);
	text_add(&text, demo.topology.regions[region].site.place.text);
	text_add(&text, zone);
	text_add(&text, "n");
	text_add_u64(&text, k + 1);
}

static int plan_nodes(void)
{
	uint64_t each = flag_number(demo.invocation, "nodes-per-region", demo.topology.nodes_per_region);

	if (each < 1 || each > DEMO_NODES_PER_REGION_MAX)
		return fail(demo.invocation, "DOM-U003", "--nodes-per-region is out of range", "use 1 to 9", "got %llu",
			(unsigned long long)each);
	demo.nodes_per_region = (uint32_t)each;
	for (uint32_t r = 0; r < demo.topology.region_count; r++) {
		for (uint32_t k = 0; k < each; k++) {
			struct demo_node *node = &demo.nodes[demo.node_count++];
			char place[PLACE_TEXT_MAX];
			const char *why = "";

			name_node(r, k, node->name, sizeof(node->name), place, sizeof(place));
			if (!place_parse(place, &node->place, &why))
				return fail(
					demo.invocation, "DOM-D002", "invalid node place", NULL, "%s: %s", place, why);
			node->region = r;
		}
	}
	for (uint32_t i = 0; i < demo.topology.region_count; i++) {
		for (uint32_t j = 0; j < demo.topology.region_count; j++)
			demo.proxied |= demo.topology.rtt_us[i][j] > 0;
	}
	return EXIT_OK;
}

/* domiciled stands beside domctl. */
static int find_programs(void)
{
	char path[DEMO_PATH_MAX - 16];
	ssize_t size = readlink("/proc/self/exe", path, sizeof(path) - 1);

	if (size <= 0)
		return fail(demo.invocation, "DOM-X001", "cannot read /proc/self/exe", NULL, NULL);
	path[size] = '\0';
	snprintf(demo.domctl, sizeof(demo.domctl), "%s", path);
	snprintf(demo.domiciled, sizeof(demo.domiciled), "%s/domiciled", dirname(path));
	if (access(demo.domiciled, X_OK) != 0)
		return fail(demo.invocation, "DOM-D001", "domiciled is missing",
			"build or install it in the same directory as domctl", "%s", demo.domiciled);
	return EXIT_OK;
}

/* A variable wins over a node's file; those for what differs from node to node would make all nodes one. */
static void clear_environment(void)
{
	static const char *const names[] = { "DOMICILED_CLUSTER", "DOMICILED_PLACE", "DOMICILED_LISTEN",
		"DOMICILED_ADVERTISE_DEFAULT", "DOMICILED_ADVERTISE_FROM", "DOMICILED_DATA", "DOMICILED_CERTS",
		"DOMICILED_JOIN", "DOMICILED_HTTP_LISTEN" };

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		unsetenv(names[i]);
}

/* --- coming up --------------------------------------------------------------------------------------- */

void demo_step(const struct demo *of, const char *what, const char *format, ...)
{
	char text[256];
	va_list list;

	if (of->invocation->quiet || of->options.serve_only)
		return;
	va_start(list, format);
	vsnprintf(text, sizeof(text), format, list);
	va_end(list);
	printf("  %s+%s %-14s %-56s %s%5.1f s%s\n", paint(stdout, PAINT_GOOD), paint(stdout, PAINT_OFF), what, text,
		paint(stdout, PAINT_DIM), (double)(clock_boot_ns() - of->began_ns) / 1e9, paint(stdout, PAINT_OFF));
	fflush(stdout);
}

static int begin_cluster(void)
{
	static struct invocation admin;
	char ca_dir[PKI_PATH_MAX];
	struct session session;
	int code;

	snprintf(ca_dir, sizeof(ca_dir), "%s/ca", demo.root);
	demo_act(&demo, -1, &admin);
	code = session_open(&session, &admin, AS_ADMIN);
	if (code == EXIT_OK)
		code = bootstrap_regions(&session, demo.options.cluster, &demo.topology, 0, ca_dir);
	session_close(&session);
	if (code == EXIT_OK)
		demo_step(&demo, "cluster", "%s on %s; %u regions registered", demo.resumed ? "resumed" : "initialized",
			demo.nodes[0].name, demo.topology.region_count);
	return code;
}

/* A resumed node publishes changed addresses only after the meta group has elected a leader. */
static bool addresses_published(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < demo.node_count; i++) {
		const struct demo_node *node = &demo.nodes[i];
		const struct map_node *member = map_node_by_place(map, node->place.text);
		const char *published = member == NULL ? NULL : address_for(&member->addresses, &node->place);
		char wanted[ADDRESS_TEXT_MAX];

		snprintf(wanted, sizeof(wanted), "127.0.0.1:%u",
			demo.proxied ? node->from_port[node->region] : node->port);
		if (published == NULL || strcmp(published, wanted) != 0)
			return false;
	}
	return true;
}

static uint32_t voters_wanted(void)
{
	uint32_t most = demo.topology.region_count < 5 ? demo.topology.region_count : 5;

	return most % 2 == 1 ? most : most - 1;
}

/* Until every node is in and answers by the newest map, meta has its voters, and every shard its copies and a leader.
 */
static int wait_until_well(struct session *session, uint32_t shards_min, bool starting)
{
	static struct statuses statuses;
	static struct health health;
	struct wait wait = wait_begin(demo.invocation, SETTLE_TIMEOUT_MS, STEP_MS);
	int code;

	for (;;) {
		bool well;

		if ((code = demo_check_nodes(&demo)) != EXIT_OK || (code = session_refresh(session)) != EXIT_OK)
			return code;
		if (starting && !addresses_published(session->map) &&
			wait_for(&wait, "the nodes to publish their addresses"))
			continue;
		session_statuses(session, STATUS_TIMEOUT_MS, &statuses);
		health_of(session->map, &statuses, &health);
		well = health.verdict == VERDICT_WELL && health.nodes == demo.node_count &&
		       health.meta_voters >= voters_wanted() && health.shards >= shards_min && health.operations == 0 &&
		       health.unreported == 0;
		/* A warning, such as a slow disk, must not keep developers from their data. */
		if (demo.options.serve_only)
			well = health.meta_leader != 0 && health.shards >= shards_min && health.led == health.shards &&
			       health.operations == 0;
		for (uint32_t i = 0; i < statuses.count; i++)
			well &= field_u64(statuses.at[i].json, "map_epoch") == session->map->epoch;
		statuses_free(&statuses);
		if (well) {
			wait_end(&wait);
			return EXIT_OK;
		}
		if (!wait_for(&wait, "the cluster to be healthy"))
			return fail(demo.invocation, "DOM-D001", "the cluster did not become healthy in time",
				demo.keep ? "see the log in each node's directory" : "--keep DIR keeps the logs", "%s",
				health.problem[0] != '\0' ? health.problem : "nodes or voters are missing");
	}
}

/* The node of `domctl dev` stands for every place, so only the rules that concern no place are kept. */
static void place_on_one_node(struct policy_file *file)
{
	for (uint32_t i = 0; i < file->policy_count; i++) {
		const struct policy *rules = &file->policies[i];
		struct policy local = { .line = rules->line,
			.store_in = { .count = 1, .at = { { .kind = SELECTOR_ANY, .text = "*" } } },
			.copies = 1,
			.shards = 1, /* Creating shards takes most of the start. */
			.erase_within_s = rules->erase_within_s,
			.ttl_ms = rules->ttl_ms,
			.retain_s = rules->retain_s,
			.access_log_keep_s = rules->access_log_keep_s,
			.access_log_mib = rules->access_log_mib };

		memcpy(local.name, rules->name, sizeof(local.name));
		file->given[i] = FIELD_STORE_IN | FIELD_COPIES | FIELD_ERASE_WITHIN;
		policy_complete(&local, file->given[i]);
		file->policies[i] = local;
	}
}

static int apply_policies(struct session *session)
{
	static struct config_errors errors;
	const char *path = flag_text(demo.invocation, "policies");
	struct policy_file file;
	struct change_answer answer;
	char text[2048];
	int code;

	if (path == NULL && session->map->policy_count > 0)
		return EXIT_OK; /* A resumed cluster keeps its policies. */
	if (demo.options.policies != NULL)
		snprintf(text, sizeof(text), "%s", demo.options.policies);
	else
		demo_builtin_policies(&demo, text, sizeof(text));
	if (path != NULL) {
		code = policies_load(demo.invocation, path, &file);
		if (code == EXIT_OK && demo.options.serve_only)
			place_on_one_node(&file);
	} else {
		config_errors_init(&errors);
		if (!policy_file_parse("built-in", bytes_text(text), &file, &errors))
			return fail(demo.invocation, "DOM-X001", "the built-in policies do not parse", NULL, "%s",
				errors.at[0].reason);
		code = EXIT_OK;
	}
	if (code != EXIT_OK)
		return code;
	code = policies_apply(session, &file, &answer);
	uint32_t shards = 0;
	for (uint32_t i = 0; i < file.policy_count; i++)
		shards += demo.resumed ? 1 : policy_shards(&file.policies[i]);
	if (code == EXIT_OK)
		code = wait_until_well(session, shards, true);
	policy_file_free(&file);
	if (code == EXIT_OK)
		demo_step(&demo, "policies", "%s",
			path != NULL ? path : "built in; every shard has its replicas and a leader");
	return code;
}

static int start_nodes(void)
{
	int code = EXIT_OK;

	for (uint32_t i = 0; i < demo.node_count && code == EXIT_OK; i++) {
		code = demo_start_node(&demo, &demo.nodes[i]);
		/* A new cluster must exist before nodes can join it; a resumed one needs them for its quorum. */
		if (code == EXIT_OK && i == (demo.resumed ? demo.node_count - 1 : 0))
			code = begin_cluster();
	}
	return code;
}

/* Resumed nodes connect over the direct addresses that go_direct left in the map, and keep those connections. Restart
 * them once the map has the proxy's addresses, or replication would bypass the simulated latency. */
static int reconnect_through_proxy(struct session *session)
{
	const struct invocation *admin = session->invocation;

	session_close(session);
	int code = demo_stop_nodes(&demo);
	for (uint32_t i = 0; i < demo.node_count && code == EXIT_OK; i++)
		code = demo_start_node(&demo, &demo.nodes[i]);
	if (code == EXIT_OK)
		code = session_open(session, admin, AS_ADMIN);
	return code == EXIT_OK ? wait_until_well(session, 0, true) : code;
}

static int make_files(void)
{
	int code;

	pthread_mutex_lock(&demo.lock);
	code = demo_make_root(&demo);
	if (code == EXIT_OK)
		code = demo_choose_ports(&demo);
	if (code == EXIT_OK && demo.proxied)
		code = demo_link_all(&demo);
	if (code == EXIT_OK)
		code = demo_make_certificates(&demo);
	if (code == EXIT_OK)
		code = demo_make_token(&demo);
	for (uint32_t i = 0; i < demo.node_count && code == EXIT_OK; i++)
		code = demo_make_key(&demo, &demo.nodes[i]);
	for (uint32_t i = 0; i < demo.node_count && code == EXIT_OK; i++)
		code = demo_write_configuration(&demo, &demo.nodes[i], false);
	pthread_mutex_unlock(&demo.lock);
	if (code == EXIT_OK)
		demo_step(&demo, "certificates", "%u CAs, %u nodes, %u clients, 1 administrator",
			demo.topology.region_count + 1, demo.node_count, demo.topology.region_count);
	return code;
}

static int bring_up(void)
{
	static struct invocation admin;
	struct session session;
	int code;

	if ((code = make_files()) != EXIT_OK || (code = start_nodes()) != EXIT_OK)
		return code;
	demo_act(&demo, -1, &admin);
	code = session_open_with_map(&session, &admin, AS_ADMIN);
	if (code == EXIT_OK)
		code = wait_until_well(&session, 0, true);
	if (code == EXIT_OK && demo.resumed && demo.proxied)
		code = reconnect_through_proxy(&session);
	if (code == EXIT_OK) {
		demo_step(&demo, "nodes", "%u joined, TLS on every connection; meta has %u voters", demo.node_count,
			voters_wanted());
		code = apply_policies(&session);
	}
	session_close(&session);
	if (code == EXIT_OK)
		code = demo_delay(&demo, true);
	if (code == EXIT_OK && !demo.options.serve_only && !flag_given(demo.invocation, "no-measure"))
		code = demo_measure(&demo);
	return code;
}

/* What --keep leaves must run without the proxy: every node is told to the others by its own address, and its
 * configuration says so too. Not when nodes have been ended meanwhile: then it is left as it is. */
static int go_direct(void)
{
	static struct change change;
	static struct invocation admin;
	struct change_answer answer;
	struct session session;
	int code;

	for (uint32_t i = 0; i < demo.node_count; i++) {
		if (demo.nodes[i].pid == 0)
			return EXIT_OK;
	}
	demo_act(&demo, -1, &admin);
	code = session_open_with_map(&session, &admin, AS_ADMIN);
	for (uint32_t i = 0; i < demo.node_count && code == EXIT_OK; i++) {
		const struct map_node *node = map_node_by_place(session.map, demo.nodes[i].place.text);
		struct text address;

		if (node == NULL)
			continue;
		memset(&change, 0, sizeof(change));
		change.kind = CHANGE_NODE_ADDRESSES;
		change.node.id = node->id;
		change.node.addresses.count = 1;
		text_init(&address, change.node.addresses.at[0].address, ADDRESS_TEXT_MAX);
		text_add(&address, "127.0.0.1:");
		text_add_u64(&address, demo.nodes[i].port);
		code = session_change(&session, &change, "cannot update a node's address", &answer);
	}
	if (code == EXIT_OK)
		code = wait_until_well(&session, 0, false);
	session_close(&session);
	for (uint32_t i = 0; i < demo.node_count && code == EXIT_OK; i++)
		code = demo_write_configuration(&demo, &demo.nodes[i], true);
	return code;
}

/* --- the whole --------------------------------------------------------------------------------------- */

static void announce(void)
{
	if (demo.invocation->quiet || demo.options.serve_only)
		return;
	printf("%sDomicile%s  %s: %u nodes in %u regions on this machine%s\n\n", paint(stdout, PAINT_HEAD),
		paint(stdout, PAINT_OFF), demo.topology.name, demo.node_count, demo.topology.region_count,
		demo.proxied ? ", with simulated latency between regions" : "");
	fflush(stdout);
}

/* Runs until a signal ends the process. Returns only if the node of `domctl dev` exits. */
static int stay(void)
{
	char endpoints[1024];
	siginfo_t child;
	int code = EXIT_OK;

	pthread_mutex_lock(&demo.lock);
	demo.staying = true;
	pthread_mutex_unlock(&demo.lock);
	demo_endpoints(&demo, 0, endpoints, sizeof(endpoints));
	printf("%sDomicile is ready. Press Ctrl-C to stop it. In another terminal:\n\n",
		demo.options.serve_only ? "" : "\n");
	printf("  export DOMCTL_ENDPOINT=%s\n  export DOMCTL_CERTS=%s", endpoints, shell_word(demo.certs).text);
	printf(" DOMCTL_AS_REGION=%s\n  domctl status\n", demo.topology.regions[0].name);
	if (demo.redis[0][0] != '\0')
		printf("  redis-cli -u redis://%s\n", demo.redis[0]);
	printf("\nConsole, metrics, API: http://%s/\nAPI token: %s/http.token\n", demo.nodes[0].http, demo.root);
	fflush(stdout);
	while (!demo.options.serve_only)
		pause(); /* the thread that waits for signals ends us */
	while (code == EXIT_OK) {
		waitid(P_PID, (id_t)demo.nodes[0].pid, &child, WEXITED | WNOWAIT);
		pthread_mutex_lock(&demo.lock);
		code = demo_check_nodes(&demo);
		pthread_mutex_unlock(&demo.lock);
	}
	return code;
}

static int show_or_run(void)
{
	const struct invocation *invocation = demo.invocation;
	const char *listening = flag_text(invocation, "listening-file");
	static char *argv[ARGUMENTS_MAX + 1];
	uint32_t count = 0;
	int code;

	if (listening != NULL && (code = demo_write_listening(&demo, listening)) != EXIT_OK)
		return code;
	for (uint32_t i = invocation->separator; i < invocation->argument_count; i++)
		argv[count++] = (char *)(uintptr_t)invocation->arguments[i];
	if (count > 0)
		return demo_run(&demo, argv, NULL);
	if (demo.options.serve_only || flag_given(invocation, "no-measure"))
		return stay();
	code = demo_tour(&demo);
	if (code == EXIT_OK && on_terminal(stdin) && on_terminal(stdout))
		return stay();
	return code;
}

int demo_launch(
	const struct invocation *invocation, const struct topology *topology, const struct demo_options *options)
{
	const char *listening;
	int code;

	demo.invocation = invocation;
	demo.topology = *topology;
	demo.options = *options;
	demo.keep = options->directory != NULL;
	demo.began_ns = clock_boot_ns();
	demo.control_fd = demo.directory_lock = -1;
	pthread_mutex_init(&demo.lock, NULL);
	if ((code = plan_nodes()) != EXIT_OK || (code = demo_check_address(&demo, "http")) != EXIT_OK ||
		(code = demo_check_address(&demo, "redis")) != EXIT_OK || (code = find_programs()) != EXIT_OK)
		return code;
	clear_environment();
	announce();
	if (demo.proxied && (code = demo_start_proxy(&demo)) != EXIT_OK)
		return code;
	demo_watch_signals(&demo);
	code = bring_up();
	if (code == EXIT_OK)
		code = show_or_run();
	fflush(stdout);
	if (demo.keep && demo.proxied && code != EXIT_CHECK && demo_delay(&demo, false) == EXIT_OK)
		(void)go_direct();
	pthread_mutex_lock(&demo.lock);
	demo_clean_up(&demo);
	listening = flag_text(invocation, "listening-file");
	if (listening != NULL && demo.root_made)
		unlink(listening);
	pthread_mutex_unlock(&demo.lock);
	return code;
}

int run_demo(const struct invocation *invocation)
{
	static struct topology topology;
	const struct demo_options options = {
		.cluster = "demo",
		.directory = flag_text(invocation, "keep"),
		.redis = flag_text(invocation, "redis"),
		.settings = "",
	};

	if (invocation->separator > 1)
		return fail(invocation, "DOM-U004", "demo takes one map", "put the command after --",
			"unexpected argument '%s'", invocation->arguments[1]);
	int code = load_topology(invocation, invocation->separator > 0 ? invocation->arguments[0] : "wan3", &topology);
	return code == EXIT_OK ? demo_launch(invocation, &topology, &options) : code;
}
