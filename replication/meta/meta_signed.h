/* Applies changes to a map whose rules are signed. An honest replica of meta refuses a change of the rules that lacks a
 * valid signature, so a forged log entry changes nothing. Nodes verify the resulting map again, since snapshots and
 * other nodes' maps do not pass through here. Pure. */
#ifndef DOMICILE_REPLICATION_META_SIGNED_H
#define DOMICILE_REPLICATION_META_SIGNED_H

#include "policy/signed/verify.h"
#include "replication/meta/meta.h"

/* Two refusals start with these texts. domctl answers both by signing. */
#define META_UNSIGNED	      "this cluster requires signed rules"
#define META_SIGNED_TOO_EARLY "the rules have changed since this change was signed"

/* False for changes that meta_apply() may apply to this map directly. */
bool meta_may_need_signature(const struct cluster_map *map, const struct change *change);

/* Applies the change to `draft`, which becomes a copy of `map` and must have the same limits. Returns true if the
 * change is valid and needs a signature; draft's statement is then the one to sign. domctl and meta both call this.
 * A change that has a signature gets the reserved IDs that were signed, if they are still free. */
bool meta_draft_signed(const struct cluster_map *map, const struct change *change, struct cluster_map *draft,
	struct meta_result *result);

/* The signature covers the IDs of new policies and backup targets, and any move or backup takes the next free ID. A
 * change that will wait for owners is therefore drafted again, and signed, with this as its `reserved_id`. Meta does
 * not reach it for at least 65,536 IDs. Returns 0 if the change that led to `draft` needs none. */
uint64_t meta_reserve_id(const struct cluster_map *map, const struct cluster_map *draft);

/* Like meta_apply(). DENIED if the change needs a signature and has no valid one; CONFLICT if its signature is for
 * other rules, as after a concurrent change. `draft` is scratch memory. */
void meta_apply_signed(struct cluster_map *map, const struct change *change, signature_check_fn *check,
	struct cluster_map *draft, struct meta_result *result);

#endif
