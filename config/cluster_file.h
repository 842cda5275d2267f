/* The topology file of `domctl cluster prepare` and `domctl cluster up`:
 *
 *   cluster: acme
 *   regions:
 *     eu-west-1: { place: eu/ie/eu-west-1 }
 *   nodes:
 *     n1: { region: eu-west-1, zone: a, address: n1.example.net }
 *   settings: { cache: 1GiB }    # optional keys of domiciled.yaml; a node can have its own too
 *   policies: ...                # optional, as in a policy file; so is `bindings` */
#ifndef DOMICILE_CONFIG_CLUSTER_FILE_H
#define DOMICILE_CONFIG_CLUSTER_FILE_H

#include "config/map_file.h"
#include "config/policy_file.h"

struct cluster_file_node {
	struct place place;		/* Ends in the node's name, which is unique in the file. */
	uint32_t region;		/* Index into topology.regions. */
	char address[ADDRESS_TEXT_MAX]; /* HOST:PORT that peers and clients dial; unique in the file. */
	char *configuration;		/* The validated contents of the node's domiciled.yaml. */
};

struct cluster_file {
	char name[CLUSTER_NAME_MAX];
	struct topology topology; /* Only the regions are set. */
	uint32_t node_count;	  /* At least 1. The first node bootstraps the cluster. */
	struct cluster_file_node nodes[MAP_NODES_MAX];
	struct policy_file policies;
};

/* On failure, `errors` has the causes and there is nothing to free. On success it may have warnings. */
bool cluster_file_load(const char *path, struct cluster_file *file, struct config_errors *errors) MUST;
bool cluster_file_parse(
	const char *source, struct bytes text, struct cluster_file *file, struct config_errors *errors) MUST;
void cluster_file_free(struct cluster_file *file);

#endif
