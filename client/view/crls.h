/* The certificate revocation lists (CRLs) that the nodes enforce, as JSON. */
#ifndef DOMICILE_VIEW_CRLS_H
#define DOMICILE_VIEW_CRLS_H

#include <jansson.h>

#include "policy/map/map.h"
#include "wire/crl.h"

/* A region's name, or "admin". NULL if the map pins no CA with this key. */
const char *crl_ca_name(const struct cluster_map *map, const uint8_t ca[SHA256_SIZE]);
/* An item of docs/schema/CrlList.json. */
json_t *crl_item(const char *node, const char *ca, const struct crl_summary *summary);

/* The nodes' answers to CRL_VERB_LIST. The caller creates and owns the two arrays. */
struct crl_survey {
	const struct cluster_map *map;
	json_t *items;
	json_t *silent; /* Places of the nodes that did not answer. */
	char why[256];	/* Of the last of those. */
};
/* Takes the answer of the node at this position of the map, or `why` it gave none. */
void crl_survey_take(void *arg, uint32_t position, struct bytes answer, const char *why);

#endif
