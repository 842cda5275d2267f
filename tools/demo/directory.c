/* Opens the directory of `domctl dev` or `domctl demo --keep`, new or resumed.
 *
 * The first file written is a marker that names the command and lists the nodes. A directory is used only if it is
 * empty or has the same marker, so unrelated files are never touched. Every later setup step is idempotent. */
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tools/demo/demo.h"
#include "tools/pki/provision.h"

#define MARKER "domicile-layout"

enum { MARKER_SIZE = (DEMO_NODES_MAX + 1) * PLACE_TEXT_MAX };

static void describe_layout(const struct demo *demo, char out[MARKER_SIZE])
{
	struct text text;

	text_init(&text, out, MARKER_SIZE);
	text_add(&text, "domctl ");
	text_add(&text, demo->invocation->command->noun);
	if (!demo->options.serve_only) {
		text_add(&text, " ");
		text_add(&text, demo->topology.name);
		text_add(&text, " --nodes-per-region ");
		text_add_u64(&text, demo->nodes_per_region);
	}
	text_add(&text, "\n");
	for (uint32_t i = 0; i < demo->node_count; i++) {
		text_add(&text, demo->nodes[i].place.text);
		text_add(&text, "\n");
	}
}

static int unusable(const struct demo *demo, const char *reason)
{
	return fail(demo->invocation, "DOM-D003", "cannot use the directory", NULL, "%s", reason);
}

static int require_empty(const struct demo *demo)
{
	DIR *dir = opendir(demo->root);
	int code = EXIT_OK;

	if (dir == NULL)
		return unusable(demo, strerror(errno));
	for (const struct dirent *entry = readdir(dir); entry != NULL && code == EXIT_OK; entry = readdir(dir)) {
		const char *name = entry->d_name;

		if (strcmp(name, ".") != 0 && strcmp(name, "..") != 0 && strcmp(name, "lost+found") != 0 &&
			strcmp(name, MARKER ".new") != 0)
			code = fail(demo->invocation, "DOM-D003", "the directory is not empty",
				"use a new or empty directory",
				"%s contains '%s' and has no " MARKER " file to resume from", demo->root, name);
	}
	closedir(dir);
	return code;
}

static bool has_unmarked_node(const struct demo *demo, const char *node)
{
	static const char header[] = "# A node of `domctl demo`";
	char name[NAME_MAX + 32], found[sizeof(header)];

	snprintf(name, sizeof(name), "%s/domiciled.yaml", node);
	return demo_read_file(demo, name, found, sizeof(found)) && strcmp(found, header) == 0;
}

/* The first release wrote no marker. Its directories are recognized by having exactly the wanted nodes. */
static bool is_unmarked_demo(const struct demo *demo)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < demo->node_count; i++) {
		if (!has_unmarked_node(demo, demo->nodes[i].name))
			return false;
	}
	DIR *dir = opendir(demo->root);
	if (dir == NULL)
		return false;
	for (const struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir))
		count += has_unmarked_node(demo, entry->d_name);
	closedir(dir);
	return count == demo->node_count;
}

int demo_open_directory(struct demo *demo)
{
	char path[PATH_MAX], reason[2 * PKI_PATH_MAX], wanted[MARKER_SIZE], found[MARKER_SIZE];
	struct text why;

	text_init(&why, reason, sizeof(reason));
	demo->directory_lock = provision_lock(demo->options.directory, &why);
	if (demo->directory_lock < 0)
		return unusable(demo, reason);
	if (realpath(demo->options.directory, path) == NULL)
		return unusable(demo, strerror(errno));
	if (strlen(path) >= sizeof(demo->root))
		return unusable(demo, "its absolute path is longer than 511 bytes");
	memcpy(demo->root, path, strlen(path) + 1);
	describe_layout(demo, wanted);
	demo->resumed = demo_read_file(demo, MARKER, found, sizeof(found));
	if (!demo->resumed) {
		demo->resumed = is_unmarked_demo(demo);
		int code = demo->resumed ? EXIT_OK : require_empty(demo);

		if (code == EXIT_OK && !provision_file(demo->root, MARKER, wanted, 0644, &why))
			return unusable(demo, reason);
		return code;
	}
	if (strcmp(found, wanted) != 0)
		return fail(demo->invocation, "DOM-D003", "the directory holds a cluster with different nodes",
			"resume it with the same command and map, or use another directory", "%s was created by `%.*s`",
			demo->root, (int)strcspn(found, "\n"), found);
	return EXIT_OK;
}
