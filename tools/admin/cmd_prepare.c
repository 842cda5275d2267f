/* `domctl cluster prepare`: generates CAs, certificates and node configurations from a topology file, offline.
 * With --region or --admin it reads and writes only that CA's key, so each key can stay with its owner. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "tools/admin/deployment.h"
#include "tools/cli/errors.h"
#include "tools/pki/provision.h"

struct authorities {
	uint32_t count; /* One per region in the file's order, then the admin CA. */
	struct provision_ca ca[TOPOLOGY_REGIONS_MAX + 1];
	bool owned[TOPOLOGY_REGIONS_MAX + 1]; /* This run creates the CA and issues its certificates. */
};

static bool ca_file_exists(const struct provision_ca *ca, const char *extension)
{
	char path[PKI_PATH_MAX];

	return access(provision_ca_path(ca, extension, path), F_OK) == 0;
}

static int select_authorities(const struct deployment *deployment, struct authorities *all)
{
	const struct invocation *invocation = deployment->invocation;
	const struct topology *topology = &deployment->file.topology;
	const uint32_t regions = topology->region_count;
	const bool everything = !flag_given(invocation, "region") && !flag_given(invocation, "admin");

	all->count = regions + 1;
	for (uint32_t i = 0; i < all->count; i++) {
		all->ca[i] = (struct provision_ca){ deployment->ca_dir, deployment->file.name,
			i < regions ? &topology->regions[i].site.place : NULL };
		all->owned[i] = everything || (i == regions && flag_given(invocation, "admin"));
	}
	for (int at = flag_next(invocation, "region", -1); at >= 0; at = flag_next(invocation, "region", at)) {
		const char *name = invocation->given[at].value;
		uint32_t i = 0;

		while (i < regions && strcmp(name, topology->regions[i].name) != 0 &&
			strcmp(name, topology->regions[i].site.place.text) != 0)
			i++;
		if (i == regions)
			return fail(invocation, "DOM-U003", "unknown region", "use a name listed under `regions`",
				"%s has no region '%s'", invocation->arguments[0], name);
		all->owned[i] = true;
	}
	return EXIT_OK;
}

static bool check_existing(const struct authorities *all, struct text *why)
{
	struct pki_info info;

	for (uint32_t i = 0; i < all->count; i++) {
		if (!ca_file_exists(&all->ca[i], "crt"))
			continue;
		if (!provision_read_ca(&all->ca[i], &info, why))
			return false;
		if (all->owned[i] && !ca_file_exists(&all->ca[i], "key")) {
			text_add(why, info.file);
			text_add(why, " has no private key here; select your own CAs with --region or --admin");
			return false;
		}
	}
	return true;
}

/* A cas.pem without every CA would keep the node from joining, so nothing is issued until all are present. */
static int require_all_certificates(const struct deployment *deployment, const struct authorities *all)
{
	char names[(TOPOLOGY_REGIONS_MAX + 1) * (REGION_NAME_MAX + 16)], path[PKI_PATH_MAX];
	struct text missing;

	text_init(&missing, names, sizeof(names));
	for (uint32_t i = 0; i < all->count; i++) {
		if (ca_file_exists(&all->ca[i], "crt"))
			continue;
		text_add(&missing, missing.size > 0 ? ", " : "");
		text_add(&missing, strrchr(provision_ca_path(&all->ca[i], "crt", path), '/') + 1);
	}
	if (missing.size == 0)
		return EXIT_OK;
	return fail(deployment->invocation, "DOM-D004", "your CA is ready, but other CA certificates are missing",
		"exchange the .crt files (never the .key files) with their owners, then run this command again",
		"%s needs %s", deployment->ca_dir, names);
}

static bool write_node(const struct deployment *deployment, const struct provision_ca *ca,
	const struct cluster_file_node *node, struct text *why)
{
	char dir[PKI_PATH_MAX], certs[PKI_PATH_MAX + 8];

	snprintf(dir, sizeof(dir), "%s/nodes/%s", deployment->dir, place_last(&node->place));
	snprintf(certs, sizeof(certs), "%s/certs", dir);
	/* The settings may contain credentials. */
	if (!provision_node(ca, certs, &node->place, why) ||
		!provision_file(dir, "domiciled.yaml", node->configuration, 0600, why))
		return false;
	if (deployment->invocation->quiet)
		puts(dir);
	else
		printf("%s  %s  %s\n", dir, node->address, node->place.text);
	return true;
}

static bool issue_all(const struct deployment *deployment, const struct authorities *all, struct text *why)
{
	for (uint32_t i = 0; i < all->count; i++) {
		if (all->owned[i] && !provision_user(&all->ca[i], deployment->certs_dir, "operator", why))
			return false;
	}
	for (uint32_t i = 0; i < deployment->file.node_count; i++) {
		const struct cluster_file_node *node = &deployment->file.nodes[i];

		if (all->owned[node->region] && !write_node(deployment, &all->ca[node->region], node, why))
			return false;
	}
	return true;
}

static int prepare(const struct deployment *deployment)
{
	struct authorities all = { 0 };
	char reason[2 * PKI_PATH_MAX];
	struct text why;
	int code = select_authorities(deployment, &all);

	if (code != EXIT_OK)
		return code;
	text_init(&why, reason, sizeof(reason));
	const int lock = provision_lock(deployment->dir, &why);
	bool ok = lock >= 0 && check_existing(&all, &why);
	for (uint32_t i = 0; i < all.count && ok; i++)
		ok = !all.owned[i] || provision_ca(&all.ca[i], &why);
	if (ok)
		code = require_all_certificates(deployment, &all);
	if (!ok || (code == EXIT_OK && !issue_all(deployment, &all, &why)))
		code = fail(
			deployment->invocation, "DOM-D003", "cannot prepare the cluster's files", NULL, "%s", reason);
	if (lock >= 0)
		close(lock);
	fflush(stdout);
	if (code == EXIT_OK)
		deployment_progress(deployment,
			"Install each node's directory as /etc/domicile on its machine and start domiciled.\n"
			"Then run `domctl cluster up` where the admin certificate is.");
	return code;
}

int run_cluster_prepare(const struct invocation *invocation)
{
	return deployment_run(invocation, prepare);
}
