/* tools/demo_files.c: see tools/demo.h: the directory, certificates, configuration and policies of a demo. */
#define _GNU_SOURCE
#include "tools/demo/demo.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/durable.h"
#include "base/random.h"
#include "config/yaml_write.h"
#include "tools/pki/provision.h"

enum { DEPTH_MAX = 16, SEARCH_CHUNK = 1 << 20 };

static int trouble(const struct demo *demo, const char *path)
{
	return fail(demo->invocation, "DOM-D003", "cannot write the cluster's files", NULL, "%s: %s", path,
		strerror(errno));
}

bool demo_read_file(const struct demo *demo, const char *name, char *out, size_t capacity)
{
	char path[PKI_PATH_MAX];

	snprintf(path, sizeof(path), "%s/%s", demo->root, name);
	FILE *file = fopen(path, "re");
	if (file == NULL)
		return false;
	out[fread(out, 1, capacity - 1, file)] = '\0';
	fclose(file);
	return true;
}

int demo_make_root(struct demo *demo)
{
	const char *tmp = getenv("TMPDIR");

	if (!demo->keep) {
		snprintf(demo->root, sizeof(demo->root), "%.400s/domicile-demo.XXXXXX",
			tmp != NULL && tmp[0] != '\0' ? tmp : "/tmp");
		if (mkdtemp(demo->root) == NULL)
			return trouble(demo, demo->root);
	} else {
		int code = demo_open_directory(demo);

		if (code != EXIT_OK)
			return code;
	}
	demo->root_made = true;
	snprintf(demo->certs, sizeof(demo->certs), "%s/certs", demo->root);
	for (uint32_t i = 0; i < demo->node_count; i++) {
		struct demo_node *node = &demo->nodes[i];
		struct text dir;

		text_init(&dir, node->dir, sizeof(node->dir));
		text_add(&dir, demo->root);
		text_add(&dir, "/");
		text_add(&dir, node->name);
		errno = durable_make_directory(node->dir, 0700);
		if (errno != 0)
			return trouble(demo, node->dir);
	}
	return EXIT_OK;
}

static bool provision_certificates(const struct demo *demo, struct text *why)
{
	char ca_dir[PKI_PATH_MAX], out[PKI_PATH_MAX];
	struct provision_ca cas[DEMO_REGIONS_MAX + 1];
	const uint32_t regions = demo->topology.region_count;
	bool ok = true;

	snprintf(ca_dir, sizeof(ca_dir), "%s/ca", demo->root);
	for (uint32_t i = 0; i <= regions && ok; i++) {
		cas[i] = (struct provision_ca){ ca_dir, demo->options.cluster,
			i < regions ? &demo->topology.regions[i].site.place : NULL };
		ok = provision_ca(&cas[i], why);
	}
	for (uint32_t i = 0; i <= regions && ok; i++)
		ok = provision_user(&cas[i], demo->certs, demo->options.cluster, why);
	for (uint32_t i = 0; i < demo->node_count && ok; i++) {
		snprintf(out, sizeof(out), "%s/certs", demo->nodes[i].dir);
		ok = provision_node(&cas[demo->nodes[i].region], out, &demo->nodes[i].place, why);
	}
	return ok;
}

int demo_make_certificates(struct demo *demo)
{
	char reason[2 * PKI_PATH_MAX];
	struct text why;

	text_init(&why, reason, sizeof(reason));
	if (!provision_certificates(demo, &why))
		return fail(demo->invocation, "DOM-D003", "cannot create the certificates", NULL, "%s", reason);
	return EXIT_OK;
}

static void write_path(FILE *file, const char *before, const char *dir, const char *name)
{
	char path[PKI_PATH_MAX];

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	fputs(before, file);
	yaml_write_text(file, path);
}

#define KEY_FILE "encryption.key"

static bool has_key(const struct demo_node *node, char path[PKI_PATH_MAX])
{
	snprintf(path, PKI_PATH_MAX, "%s/" KEY_FILE, node->dir);
	return access(path, F_OK) == 0;
}

/* The key is durable before a node can encrypt with it. */
int demo_make_key(const struct demo *demo, const struct demo_node *node)
{
	char path[PKI_PATH_MAX], reason[2 * PKI_PATH_MAX];
	struct text why;
	bool created;

	if (!has_key(node, path) && !flag_given(demo->invocation, "encrypt"))
		return EXIT_OK;
	text_init(&why, reason, sizeof(reason));
	if (provision_secret(node->dir, strrchr(path, '/') + 1, &created, &why))
		return EXIT_OK;
	return fail(demo->invocation, "DOM-D003", "cannot write the node's encryption key", NULL, "%s", reason);
}

/* A directory that was once started with --encrypt stays encrypted. */
static void write_encryption(FILE *file, const struct demo_node *node)
{
	char path[PKI_PATH_MAX], name[PKI_PATH_MAX + 8];

	if (!has_key(node, path))
		return;
	snprintf(name, sizeof(name), "file:%s", path);
	fputs("encryption: { key: ", file);
	yaml_write_text(file, name);
	fputs(" }\n", file);
}

/* direct: without the proxy, as the cluster is left by --keep. */
int demo_write_configuration(const struct demo *demo, const struct demo_node *node, bool direct)
{
	const struct demo_node *first = &demo->nodes[0];
	char path[sizeof(node->dir) + 32], temporary[PKI_PATH_MAX];
	FILE *file;
	bool proxied = demo->proxied && !direct;

	snprintf(path, sizeof(path), "%s/domiciled.yaml", node->dir);
	snprintf(temporary, sizeof(temporary), "%s.new", path);
	file = fopen(temporary, "w");
	if (file == NULL)
		return trouble(demo, path);
	fputs("# Rewritten by domctl at each start. Override settings with DOMICILED_* variables.\n", file);
	fprintf(file, "cluster: %s\nplace: %s\nlisten: 127.0.0.1:%u\n", demo->options.cluster, node->place.text,
		node->port);
	fprintf(file, "advertise:\n  default: 127.0.0.1:%u\n", node->port);
	if (proxied) {
		fprintf(file, "  from:\n");
		for (uint32_t i = 0; i < demo->topology.region_count; i++)
			fprintf(file, "    %s: 127.0.0.1:%u\n", demo->topology.regions[i].site.place.text,
				node->from_port[i]);
	}
	fprintf(file, "http: { listen: \"%s\"", node->http);
	write_path(file, ", token: ", demo->root, "http.token");
	write_path(file, " }\ndata: ", node->dir, "data");
	write_path(file, "\ncerts: ", node->dir, "certs");
	fprintf(file, "\n%s", demo->options.settings);
	write_encryption(file, node);
	if (node != first)
		fprintf(file, "join: [\"127.0.0.1:%u\"]\n", proxied ? first->from_port[node->region] : first->port);
	if (demo->redis[node->region][0] != '\0' && strcmp(place_last(&node->place), "n1") == 0)
		fprintf(file, "redis: { listen: \"%s\", databases: { 0: \"\" } }\n", demo->redis[node->region]);
	if (demo->node_count > 3)
		fprintf(file, "cache: 32MiB\njournal: { segment: 16MiB }\n");
	errno = durable_close(file, NULL);
	if (errno == 0)
		errno = durable_rename(temporary, path);
	return errno == 0 ? EXIT_OK : trouble(demo, path);
}

/* Whoever shows it reaches keys by HTTP, as a client of the node's region. */
int demo_make_token(struct demo *demo)
{
	char path[DEMO_PATH_MAX + 16];
	uint8_t random[32];
	int fd;

	if (demo_read_file(demo, "http.token", demo->http_token, sizeof(demo->http_token)) &&
		demo->http_token[0] != '\0') {
		demo->http_token[strcspn(demo->http_token, "\r\n")] = '\0';
		return EXIT_OK;
	}
	snprintf(path, sizeof(path), "%s/http.token", demo->root);
	fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (fd < 0 || random_bytes(random, sizeof(random)) != STATUS_OK ||
		hex_encode(demo->http_token, sizeof(demo->http_token), bytes_of(random, sizeof(random))) == 0 ||
		dprintf(fd, "%s\n", demo->http_token) < 0 || close(fd) != 0)
		return trouble(demo, path);
	errno = durable_adopt(path);
	return errno == 0 ? EXIT_OK : trouble(demo, path);
}

int demo_write_listening(const struct demo *demo, const char *path)
{
	char endpoints[1024], temporary[PATH_MAX];
	FILE *file;

	snprintf(temporary, sizeof(temporary), "%s.new", path);
	file = fopen(temporary, "w");
	if (file == NULL)
		return trouble(demo, temporary);
	demo_endpoints(demo, 0, endpoints, sizeof(endpoints));
	fprintf(file, "DOMCTL_ENDPOINT=%s\nDOMCTL_CERTS=%s\nDOMCTL_AS_REGION=%s\nDEMO_DIR=%s\n", endpoints, demo->certs,
		demo->topology.regions[0].name, demo->root);
	if (demo->redis[0][0] != '\0')
		fprintf(file, "REDIS_URL=redis://%s\n", demo->redis[0]);
	for (uint32_t i = 0; i < demo->topology.region_count; i++) {
		char name[REGION_NAME_MAX];

		snprintf(name, sizeof(name), "%s", demo->topology.regions[i].name);
		for (char *c = name; *c != '\0'; c++)
			*c = *c == '-' ? '_' : (char)(*c >= 'a' && *c <= 'z' ? *c - 32 : *c);
		demo_endpoints(demo, i, endpoints, sizeof(endpoints));
		fprintf(file, "DOMCTL_ENDPOINT_%s=%s\n", name, endpoints);
		if (demo->redis[i][0] != '\0')
			fprintf(file, "REDIS_URL_%s=redis://%s\n", name, demo->redis[i]);
	}
	fprintf(file, "DEMO_HTTP=http://%s\nDEMO_HTTP_TOKEN=%s\n", demo->nodes[0].http, demo->http_token);
	fprintf(file, "DEMO_NODES=\"");
	for (uint32_t i = 0; i < demo->node_count; i++)
		fprintf(file, "%s%s=%d@127.0.0.1:%u", i == 0 ? "" : " ", demo->nodes[i].name, (int)demo->nodes[i].pid,
			demo->nodes[i].port);
	fprintf(file, "\"\n");
	if (fclose(file) != 0 || rename(temporary, path) != 0) /* whole or not at all: somebody waits for it */
		return trouble(demo, path);
	return EXIT_OK;
}

/* --- policies ---------------------------------------------------------------------------------------- */

static unsigned nodes_within(const struct demo *demo, const char *selector)
{
	unsigned count = 0;

	for (uint32_t i = 0; i < demo->node_count; i++)
		count += place_within(&demo->nodes[i].place, selector);
	return count;
}

/* Where a leader serves all regions best: the least sum of the way to it and of its own way to the nearest other. */
static const struct topology_region *central_region(const struct topology *topology)
{
	uint64_t best_us = UINT64_MAX;
	uint32_t best = 0;

	for (uint32_t i = 0; i < topology->region_count; i++) {
		uint64_t sum_us = 0, nearest_us = UINT64_MAX;

		for (uint32_t j = 0; j < topology->region_count; j++) {
			sum_us += topology->rtt_us[i][j];
			if (j != i && topology->rtt_us[i][j] < nearest_us)
				nearest_us = topology->rtt_us[i][j];
		}
		sum_us += topology->region_count > 1 ? nearest_us * topology->region_count : 0;
		if (sum_us < best_us) {
			best_us = sum_us;
			best = i;
		}
	}
	return &topology->regions[best];
}

/* Home is eu where the map has eu and something else; elsewhere the first region alone, so that a rule has an outside.
 */
int demo_builtin_policies(struct demo *demo, char *text, size_t capacity)
{
	const struct topology_region *first = &demo->topology.regions[0];
	unsigned in_eu = nodes_within(demo, "eu"), home_copies, regions = demo->topology.region_count;
	int size;

	if (in_eu > 0 && in_eu < demo->node_count) {
		snprintf(demo->home, sizeof(demo->home), "eu");
		snprintf(demo->home_label, sizeof(demo->home_label), "eu");
	} else {
		snprintf(demo->home, sizeof(demo->home), "%.*s", SELECTOR_TEXT_MAX - 1, first->site.place.text);
		snprintf(demo->home_label, sizeof(demo->home_label), "%s", first->name);
	}
	home_copies = nodes_within(demo, demo->home) < 3 ? nodes_within(demo, demo->home) : 3;
	size = snprintf(text, capacity,
		"policies:\n"
		"  %s-only: { store_in: [%s], copies: %u, spread: zone, read_from: [%s], write_from: [%s] }\n"
		"  default: { store_in: [\"*\"], copies: %u, spread: region, read_from: [\"*\"], write_from: [\"*\"],\n"
		"             lead_in: [%s, \"*\"] }\n"
		"  local-reads: { store_in: [\"*\"], copies: %u, spread: region, read_from: [\"*\"],\n"
		"                 write_from: [\"*\"], lead_in: [%s, \"*\"], reads: local }\n"
		"bindings:\n  \"pat/%s/\": %s-only\n  \"%s/\": %s-only\n  \"local/\": local-reads\n"
		"  \"\": default\n",
		demo->home_label, demo->home, home_copies, demo->home, demo->home, regions < 3 ? regions : 3,
		central_region(&demo->topology)->site.place.text, regions < 3 ? regions : 3,
		central_region(&demo->topology)->site.place.text, demo->home_label, demo->home_label, demo->home_label,
		demo->home_label);
	assert(size > 0);
	assert((size_t)size < capacity);
	return EXIT_OK;
}

/* --- trees ------------------------------------------------------------------------------------------- */

static void remove_below(int parent, const char *name, unsigned depth)
{
	int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	DIR *dir = fd < 0 ? NULL : fdopendir(fd);
	struct dirent *entry;

	while (dir != NULL && depth < DEPTH_MAX && (entry = readdir(dir)) != NULL) {
		if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
			continue;
		if (unlinkat(fd, entry->d_name, 0) != 0)
			remove_below(fd, entry->d_name, depth + 1);
	}
	if (dir != NULL)
		closedir(dir);
	else if (fd >= 0)
		close(fd);
	unlinkat(parent, name, AT_REMOVEDIR);
}

void demo_remove_tree(const char *path)
{
	assert(path[0] == '/');
	remove_below(AT_FDCWD, path, 0);
}

/* In pieces that overlap by one byte less than the needle, so that none is missed at a seam. */
static bool file_holds(int fd, struct bytes needle, uint8_t *buffer)
{
	size_t kept = 0;
	ssize_t got;

	while ((got = read(fd, buffer + kept, SEARCH_CHUNK - kept)) > 0) {
		size_t size = kept + (size_t)got;

		if (memmem(buffer, size, needle.data, needle.size) != NULL)
			return true;
		kept = size < needle.size - 1 ? size : needle.size - 1;
		memmove(buffer, buffer + size - kept, kept);
	}
	return false;
}

static unsigned search_below(int parent, const char *name, struct bytes needle, uint8_t *buffer, unsigned depth)
{
	int fd = openat(parent, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC | O_NONBLOCK);
	struct dirent *entry;
	struct stat about;
	unsigned found = 0;
	DIR *dir;

	if (fd < 0 || fstat(fd, &about) != 0 || depth > DEPTH_MAX) {
		if (fd >= 0)
			close(fd);
		return 0;
	}
	if (!S_ISDIR(about.st_mode)) {
		found = S_ISREG(about.st_mode) && file_holds(fd, needle, buffer);
		close(fd);
		return found;
	}
	dir = fdopendir(fd);
	while (dir != NULL && (entry = readdir(dir)) != NULL) {
		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
			found += search_below(fd, entry->d_name, needle, buffer, depth + 1);
	}
	if (dir != NULL)
		closedir(dir);
	return found;
}

unsigned demo_search(const struct demo_node *node, struct bytes needle)
{
	uint8_t *buffer = malloc(SEARCH_CHUNK);
	unsigned found;

	if (buffer == NULL)
		abort();
	assert(needle.size > 0);
	assert(needle.size < SEARCH_CHUNK / 2);
	found = search_below(AT_FDCWD, node->dir, needle, buffer, 0);
	free(buffer);
	return found;
}
