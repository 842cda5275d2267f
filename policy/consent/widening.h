/* Finds every way in which a change of the rules lets an owned policy's data be stored or read somewhere new. It reads
 * only regions, policies, bindings and backup targets. Pure. See docs/internals/security.md. */
#ifndef DOMICILE_POLICY_CONSENT_WIDENING_H
#define DOMICILE_POLICY_CONSENT_WIDENING_H

#include "policy/map/reach.h"

struct field_spec;

/* Each comment says what widening.where is. */
enum widening_kind {
	WIDENS_STORE,	   /* A place. */
	WIDENS_READ,	   /* A place. */
	WIDENS_RELAY,	   /* A place whose gateways may relay values. */
	WIDENS_AUTHORITY,  /* A region that owns or is reached by the data, and that gets another CA. */
	WIDENS_BACKUP,	   /* The name of a backup target. */
	WIDENS_OWNER,	   /* A region that no longer owns the data. */
	WIDENS_UNBOUND,	   /* Empty. The keys lose their binding, so any policy could take them next. */
	WIDENS_FIELD,	   /* Empty. A field whose row has `widening` is loosened, such as the access log. */
	WIDENS_ENCRYPTION, /* A place whose nodes may store the data without encrypting it. */
};

/* Valid only during the callback. */
struct widening {
	enum widening_kind kind;
	const struct policy *policy;	   /* The owned policy, as in the old rules. */
	const struct policy *via;	   /* The policy of the new rules that allows it; NULL if no single one does. */
	const struct map_binding *binding; /* Names the keys concerned; NULL for all keys of `policy`. */
	const char *where;
	const struct field_spec *field; /* With WIDENS_FIELD; otherwise NULL. */
};

typedef void widening_visitor(void *arg, const struct widening *widening);

/* Returns the regions that must approve the step from `old` to `new`. `visit` may be NULL, and may see a widening more
 * than once. */
region_set widenings_find(
	const struct cluster_map *old, const struct cluster_map *new, widening_visitor *visit, void *arg);

/* A14: whether the step would need the approval of an owner that `old` does not have. `visit` sees those widenings. */
bool widenings_lack_owner(
	const struct cluster_map *old, const struct cluster_map *new, widening_visitor *visit, void *arg);

const char *widening_kind_name(const struct widening *widening);
/* For example: "patients: may be stored in us/va/us-east-1". */
void widening_describe(const struct widening *widening, struct text *text);

#endif
