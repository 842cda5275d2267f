/* See prepare_kubernetes.h. Names in a topology file have only letters, digits, dashes and slashes, so quotes suffice
 * to keep them text. */
#include "tools/topology/prepare_kubernetes.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "tools/pki/provision.h"

enum { SECRET_FILE_MAX = 256 << 10 }; /* A whole Secret holds 1 MiB. */
enum { SECRET_TYPE_MAX = 64 };

struct region_files {
	const struct deployment *deployment;
	uint32_t region;
	const char *name;
	char dir[PKI_PATH_MAX];
	FILE *out;
	struct text *why;
};

static void begin_secret(const struct region_files *files, const char *prefix, const char *name, const char *type)
{
	fprintf(files->out,
		"---\napiVersion: v1\nkind: Secret\nmetadata: { name: \"%s%s\", namespace: \"%s-%s\" }\n%sdata:\n",
		prefix, name, files->deployment->file.namespace_prefix, files->name, type);
}

static bool exists(const char *dir, const char *name, const char *suffix)
{
	char path[2 * PKI_PATH_MAX];

	snprintf(path, sizeof(path), "%s/%s%s", dir, name, suffix);
	return access(path, F_OK) == 0;
}

/* Kubernetes refuses to change a Secret's type. Each region's and node's directory has its own, so the Secrets of a
 * drill, or of a directory that was made again, cannot replace these keys. A directory from before 0.5.0 has no `id`,
 * and `type`, the line for the Secret, then stays empty. */
static bool read_type(const char *dir, char type[SECRET_TYPE_MAX], struct text *why)
{
	char path[PKI_PATH_MAX + 8], id[17] = "";

	if (!exists(dir, "id", ""))
		return true;
	snprintf(path, sizeof(path), "%s/id", dir);
	FILE *file = fopen(path, "re");
	const bool found = file != NULL && fscanf(file, "%16[0-9A-Za-z]", id) == 1;

	if (file != NULL)
		fclose(file);
	if (!found) {
		text_add(why, path);
		text_add(why, " is unreadable or damaged; restore it from your copy of the directory");
		return false;
	}
	snprintf(type, SECRET_TYPE_MAX, "type: domicile/prepared-%s\n", id);
	return true;
}

/* A region keeps its `id` when its token is deleted to make a new one. */
static bool identify_region(const char *dir, struct text *why)
{
	bool created;

	return exists(dir, "token", "") || provision_secret(dir, "id", &created, why);
}

bool prepare_kubernetes_identify_node(const char *dir, struct text *why)
{
	char path[PKI_PATH_MAX + 8];
	bool created;

	if (exists(dir, "domiciled.yaml", ""))
		return true;
	snprintf(path, sizeof(path), "%s/id", dir);
	(void)unlink(path); /* Without the configuration, missing keys are generated again. */
	return provision_secret(dir, "id", &created, why);
}

/* Applying a Secret without one of its keys would take that key from the node, so a missing file is an error. */
static bool add_file(const struct region_files *files, const char *dir, const char *name)
{
	static char contents[SECRET_FILE_MAX], encoded[SECRET_FILE_MAX / 3 * 4 + 8];
	char path[2 * PKI_PATH_MAX];

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	FILE *file = fopen(path, "re");
	const size_t size = file != NULL ? fread(contents, 1, sizeof(contents), file) : 0;
	const int error = file == NULL || ferror(file) ? errno : size == sizeof(contents) ? EFBIG : 0;

	if (file != NULL)
		fclose(file);
	if (error != 0) {
		text_add(files->why, path);
		text_add(files->why, ": ");
		text_add(files->why, strerror(error));
		return false;
	}
	base64_encode(encoded, sizeof(encoded), bytes_of(contents, size));
	fprintf(files->out, "  %s: %s\n", strrchr(path, '/') + 1, encoded);
	return true;
}

static bool add_node_secret(const struct region_files *files, const struct cluster_file_node *node)
{
	static const char *const names[] = { "domiciled.yaml", "certs/node.crt", "certs/node.key", "certs/cas.pem" };
	const size_t prefix_size = strlen("file:" CLUSTER_POD_DIR "/");
	char dir[PKI_PATH_MAX], type[SECRET_TYPE_MAX] = "";

	deployment_subdir(files->deployment, "nodes", place_last(&node->place), dir);
	bool ok = read_type(dir, type, files->why);

	begin_secret(files, "domicile-node-", place_last(&node->place), type);
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]) && ok; i++)
		ok = add_file(files, dir, names[i]);
	/* That includes a generated key which is now listed as a previous one. */
	for (uint32_t i = 0; i < node->key_count && ok; i++) {
		bool wanted = strncmp(node->keys[i].name, "file:" CLUSTER_POD_DIR "/", prefix_size) == 0;

		for (uint32_t j = 0; j < i; j++)
			wanted &= strcmp(node->keys[i].name, node->keys[j].name) != 0;
		if (!wanted)
			continue;
		const char *name = node->keys[i].name + prefix_size;

		if (!exists(dir, name, "") && exists(dir, name, DEPLOYMENT_WITHDRAWN))
			deployment_progress(files->deployment, "%s/%s is withdrawn, so its Secret omits it", dir, name);
		else
			ok = add_file(files, dir, name);
	}
	return ok;
}

static bool write_secrets(const struct region_files *files)
{
	const struct cluster_file *file = &files->deployment->file;
	char type[SECRET_TYPE_MAX] = "";

	if (!read_type(files->dir, type, files->why))
		return false;
	fprintf(files->out, "apiVersion: v1\nkind: Namespace\nmetadata: { name: \"%s-%s\" }\n", file->namespace_prefix,
		files->name);
	begin_secret(files, "", "http", type);
	bool ok = add_file(files, files->dir, "token");

	for (uint32_t i = 0; i < file->node_count && ok; i++)
		ok = file->nodes[i].region != files->region || add_node_secret(files, &file->nodes[i]);
	return ok;
}

/* The chart's probes and scrape targets use one protocol for the whole region. */
static bool write_http_tls(const struct region_files *files)
{
	const struct cluster_file *file = &files->deployment->file;
	bool with = false, without = false;

	for (const struct cluster_file_node *node = file->nodes; node < file->nodes + file->node_count; node++) {
		with |= node->region == files->region && node->http_tls;
		without |= node->region == files->region && !node->http_tls;
	}
	if (with && without) {
		text_add(files->why, "on Kubernetes, set http.tls for all nodes or none of region ");
		text_add(files->why, files->name);
		return false;
	}
	fputs(with ? "httpTls: true\n" : "", files->out);
	return true;
}

static bool write_values(const struct region_files *files)
{
	const struct cluster_file *file = &files->deployment->file;

	if (!write_http_tls(files))
		return false;
	fprintf(files->out, "cluster: \"%s\"\nplace: \"%s\"\nsecrets: { crl: \"\" }\nnodes:\n", file->name,
		file->topology.regions[files->region].site.place.text);
	for (const struct cluster_file_node *node = file->nodes; node < file->nodes + file->node_count; node++) {
		const struct place zone = place_prefix(&node->place, place_depth(&node->place) - 1);

		if (node->region == files->region)
			fprintf(files->out, "  - { name: \"%s\", zone: \"%s\" }\n", place_last(&node->place),
				place_last(&zone));
	}
	return true;
}

static bool write_file(struct region_files *files, const char *name, bool (*write)(const struct region_files *))
{
	char *text = NULL;
	size_t size;

	files->out = open_memstream(&text, &size);
	if (files->out == NULL)
		abort();
	fputs("# Generated by `domctl cluster prepare`. Make changes in the topology file.\n", files->out);
	bool ok = write(files);

	if (fclose(files->out) != 0)
		abort();
	ok = ok && provision_file(files->dir, name, text, 0600, files->why);
	free(text);
	return ok;
}

bool prepare_kubernetes(const struct deployment *deployment, uint32_t region, struct text *why)
{
	struct region_files files = { .deployment = deployment,
		.region = region,
		.name = deployment->file.topology.regions[region].name,
		.why = why };
	bool has_nodes = false;

	for (uint32_t i = 0; i < deployment->file.node_count; i++)
		has_nodes |= deployment->file.nodes[i].region == region;
	deployment_subdir(deployment, "kubernetes", files.name, files.dir);
	return !has_nodes ||
	       (identify_region(files.dir, why) && deployment_create_secret(deployment, files.dir, "token", why) &&
		       write_file(&files, "values.yaml", write_values) &&
		       write_file(&files, "secrets.yaml", write_secrets));
}
