/* See statement.h. Every item is hashed with its length, so different rules never give the same byte stream. */
#include "policy/map/statement.h"

#include <assert.h>
#include <string.h>

#include "policy/field.h"

/* Enough for the encoding of any one item. A policy is the largest. */
enum { ITEM_MAX = 2 * POLICY_TEXT_MAX };
/* policy_encode() starts with a format byte, the ID and the epoch. */
enum { POLICY_EPOCH_OFFSET = 9 };

struct hasher {
	const struct cluster_map *map;
	struct sha256 sha256;
	struct packer item;
	bool inconsistent;
	uint8_t buffer[ITEM_MAX];
};

static void end_item(struct hasher *hasher)
{
	uint8_t size[8];
	struct packer packer;
	assert(!hasher->item.overflow);
	pack_init(&packer, size, sizeof(size));
	pack_u64(&packer, hasher->item.size);
	sha256_add(&hasher->sha256, pack_result(&packer));
	sha256_add(&hasher->sha256, pack_result(&hasher->item));
	pack_init(&hasher->item, hasher->buffer, sizeof(hasher->buffer));
}

static void add_successor(struct hasher *hasher, const struct map_successor *successor)
{
	pack_u8(&hasher->item, successor->since_epoch != 0);
	if (successor->since_epoch != 0)
		map_authority_encode(&successor->authority, &hasher->item);
}

static void hash_cluster(struct hasher *hasher)
{
	const struct cluster_map *map = hasher->map;
	pack_text(&hasher->item, map->name);
	pack_raw(&hasher->item, map->hash_secret, sizeof(map->hash_secret));
	map_authority_encode(&map->admin, &hasher->item);
	add_successor(hasher, &map->admin_successor);
	end_item(hasher);
}

static void hash_regions(struct hasher *hasher)
{
	for (uint32_t i = 0; i < hasher->map->region_count; i++) {
		const struct map_region *region = &hasher->map->regions[i];
		pack_text(&hasher->item, region->name);
		pack_text(&hasher->item, region->site.place.text);
		pack_u8(&hasher->item, region->site.tag_count);
		for (unsigned j = 0; j < region->site.tag_count; j++)
			pack_text(&hasher->item, region->site.tags[j]);
		pack_raw(&hasher->item, region->spki_sha256, sizeof(region->spki_sha256));
		pack_bytes(&hasher->item, bytes_of(region->ca_der, region->ca_size));
		add_successor(hasher, &region->successor);
		end_item(hasher);
	}
}

/* Must start an item. The ID is signed, because subjects name their home by it. The epoch is not. */
static void add_rules(struct hasher *hasher, const struct policy *policy)
{
	assert(hasher->item.size == 0);
	policy_codec(codec_writer(&hasher->item), (struct policy *)policy, FEATURE_SIGNED_RULES);
	memset(hasher->buffer + POLICY_EPOCH_OFFSET, 0, sizeof(policy->epoch));
}

static void hash_policies(struct hasher *hasher)
{
	const struct cluster_map *map = hasher->map;
	hasher->inconsistent = map->signed_rules.revision_count != map->policy_count;
	for (uint32_t i = 0; i < map->policy_count && !hasher->inconsistent; i++) {
		add_rules(hasher, &map->policies[i]);
		pack_u64(&hasher->item, map->signed_rules.revisions[i].latest);
		pack_u64(&hasher->item, map->signed_rules.revisions[i].previous);
		end_item(hasher);
	}
}

static void add_later_fields(struct hasher *hasher, const struct policy *policy, uint32_t position)
{
	const struct field_spec *field;

	for (unsigned flag = FIELD_FLAG_LATER; (field = field_with_flag(flag)) != NULL; flag++) {
		if (field->extension.not_signed || !field_is_set(field, policy))
			continue;
		pack_text(&hasher->item, field->name);
		pack_u32(&hasher->item, position);
		field_codec(codec_writer(&hasher->item), field, (struct policy *)policy);
		end_item(hasher);
	}
}

/* Also covers the policy fields after level 2. Clients may be unable to see those, and do not check this section. */
static void hash_versions(struct hasher *hasher)
{
	for (uint32_t i = 0; i < hasher->map->version_count; i++) {
		add_rules(hasher, &hasher->map->versions[i].rules);
		end_item(hasher);
		add_later_fields(hasher, &hasher->map->versions[i].rules, MAP_POLICIES_MAX + i);
	}
	for (uint32_t i = 0; i < hasher->map->policy_count; i++)
		add_later_fields(hasher, &hasher->map->policies[i], i);
}

static void hash_targets(struct hasher *hasher)
{
	for (uint32_t i = 0; i < hasher->map->backup.target_count; i++) {
		const struct backup_target *target = &hasher->map->backup.targets[i];
		pack_u64(&hasher->item, target->id);
		pack_text(&hasher->item, target->name);
		pack_text(&hasher->item, target->url);
		pack_text(&hasher->item, target->place.text);
		pack_raw(&hasher->item, target->fingerprint, sizeof(target->fingerprint));
		pack_u8(&hasher->item, target->archive);
		end_item(hasher);
	}
}

/* --- bindings ------------------------------------------------------------------------------------------------ */

static uint64_t bound_to(const struct map_binding *binding)
{
	if (binding == NULL)
		return BOUND_TO_NOTHING;
	return binding->subject != SUBJECT_NONE ? BOUND_TO_SUBJECTS : binding->policy;
}

/* Where a pending binding's operation takes its keys from and to. False if the two do not fit together. */
static bool pending_direction(
	const struct cluster_map *map, const struct map_binding *binding, uint64_t *from, uint64_t *to)
{
	const struct map_operation *operation = map_operation_find(map, binding->pending_operation);
	if (operation == NULL || operation->kind != OPERATION_BINDING || operation->state != OPERATION_RUNNING)
		return false;
	/* Subjects are never copied by a binding's operation: it fails if it finds any. */
	if (binding->subject != SUBJECT_NONE && operation->phase == PHASE_COPY)
		return false;
	const bool active = map_binding_in_force(map, binding);
	*from = active ? bound_to(binding) : BOUND_TO_NOTHING;
	*to = active ? operation->binding_policy : bound_to(binding);
	return active || operation->binding_policy == binding->policy;
}

/* Everything but `policy` and `pending_operation`, of two bindings of the same prefix or key. */
static bool same_shape(const struct map_binding *a, const struct map_binding *b)
{
	return a->filter.present == b->filter.present &&
	       memcmp(a->filter.words, b->filter.words, sizeof(a->filter.words)) == 0 && a->subject == b->subject &&
	       a->among_count == b->among_count &&
	       memcmp(a->among, b->among, a->among_count * sizeof(a->among[0])) == 0 &&
	       a->default_home == b->default_home && a->directory == b->directory;
}

static const struct map_binding *find_binding(const struct cluster_map *map, const struct map_binding *like)
{
	return like->exact ? map_binding_by_hash(map, like->hash)
			   : map_binding_by_prefix(map, bytes_of(like->prefix, like->prefix_size));
}

enum move_state rules_move_state(const struct cluster_map *map, const struct rules_move *move)
{
	const struct map_binding *binding = find_binding(map, &move->binding);
	uint64_t from, to;
	if (binding != NULL && binding->pending_operation != 0)
		return pending_direction(map, binding, &from, &to) && from == move->from && to == move->to
			       ? MOVE_PENDING
			       : MOVE_FORGED;
	if (bound_to(binding) == move->from)
		return MOVE_AT_SOURCE;
	return bound_to(binding) == move->to ? MOVE_AT_DESTINATION : MOVE_FORGED;
}

static void add_shape(struct hasher *hasher, const struct map_binding *binding)
{
	pack_u8(&hasher->item, binding->exact);
	pack_u64(&hasher->item, binding->hash.high);
	pack_u64(&hasher->item, binding->hash.low);
	pack_bytes(&hasher->item, bytes_of(binding->prefix, binding->prefix_size));
	pack_u8(&hasher->item, binding->filter.present);
	if (binding->filter.present)
		prefix_filter_encode(&binding->filter, &hasher->item);
	pack_u8(&hasher->item, binding->subject);
	if (binding->subject == SUBJECT_NONE)
		return;
	pack_u8(&hasher->item, binding->among_count);
	for (unsigned i = 0; i < binding->among_count; i++)
		pack_u64(&hasher->item, binding->among[i]);
	pack_u64(&hasher->item, binding->default_home);
	pack_u64(&hasher->item, binding->directory);
}

static void hash_move(struct hasher *hasher, const struct rules_move *move)
{
	const struct map_binding *binding = find_binding(hasher->map, &move->binding);
	if (rules_move_state(hasher->map, move) == MOVE_FORGED ||
		(binding != NULL && !same_shape(binding, &move->binding)))
		hasher->inconsistent = true;
	add_shape(hasher, &move->binding);
	pack_u64(&hasher->item, move->from);
	pack_u64(&hasher->item, move->to);
	pack_u64(&hasher->item, move->since);
	end_item(hasher);
}

/* Both arrays are sorted the same way. A binding that is listed as a move is hashed as that move. */
static void hash_bindings(struct hasher *hasher)
{
	const struct cluster_map *map = hasher->map;
	const struct signed_rules *rules = &map->signed_rules;
	for (uint32_t i = 0, at = 0; i < map->binding_count; i++) {
		const struct map_binding *binding = &map->bindings[i];
		if (binding->subject != SUBJECT_NONE ? binding->policy != 0 : binding->policy <= BOUND_TO_SUBJECTS)
			hasher->inconsistent = true;
		while (at < rules->move_count && map_binding_compare(&rules->moves[at].binding, binding) < 0)
			at++;
		if (at < rules->move_count && map_binding_compare(&rules->moves[at].binding, binding) == 0)
			continue;
		if (binding->pending_operation != 0)
			hasher->inconsistent = true;
		add_shape(hasher, binding);
		pack_u64(&hasher->item, bound_to(binding));
		end_item(hasher);
	}
	end_item(hasher);
	for (uint32_t i = 0; i < rules->move_count; i++)
		hash_move(hasher, &rules->moves[i]);
}

/* --- statements ---------------------------------------------------------------------------------------------- */

/* Decoding has compared the table with its digest, unless the table is withheld. */
static void hash_access(struct hasher *hasher)
{
	const struct access_table *table = &hasher->map->access;
	hasher->inconsistent = table->withheld;
	pack_raw(&hasher->item, table->digest, sizeof(table->digest));
	end_item(hasher);
}

static const struct {
	const char *name;
	void (*hash)(struct hasher *hasher);
} sections[RULES_SECTIONS] = {
	[RULES_CLUSTER] = { "admin CAs or hash secret", hash_cluster },
	[RULES_REGIONS] = { "regions", hash_regions },
	[RULES_POLICIES] = { "policies", hash_policies },
	[RULES_BINDINGS] = { "bindings", hash_bindings },
	[RULES_TARGETS] = { "backup targets", hash_targets },
	[RULES_VERSIONS] = { "encryption rules or previous policy versions", hash_versions },
	[RULES_ACCESS] = { "access rights", hash_access },
};

const char *rules_section_name(enum rules_section section)
{
	assert(section < RULES_SECTIONS);
	return sections[section].name;
}

bool rules_section_digest(const struct cluster_map *map, enum rules_section section, uint8_t digest[SHA256_SIZE])
{
	struct hasher hasher;
	assert(section < RULES_SECTIONS);
	hasher.map = map;
	hasher.inconsistent = false;
	sha256_init(&hasher.sha256);
	pack_init(&hasher.item, hasher.buffer, sizeof(hasher.buffer));
	sections[section].hash(&hasher);
	sha256_end(&hasher.sha256, digest);
	return !hasher.inconsistent;
}

void rules_statement_digest(const struct rules_statement *statement, uint8_t digest[SHA256_SIZE])
{
	uint8_t buffer[sizeof(*statement) + 8];
	struct packer packer;
	pack_init(&packer, buffer, sizeof(buffer));
	rules_statement_encode(statement, &packer);
	assert(!packer.overflow);
	sha256_of(pack_result(&packer), digest);
}

void rules_signer_id(struct bytes name, uint8_t id[RULES_SIGNER_SIZE])
{
	uint8_t digest[SHA256_SIZE];
	sha256_of(name, digest);
	memcpy(id, digest, RULES_SIGNER_SIZE);
}

struct bytes rules_signed_text(const uint8_t cluster[16], const uint8_t digest[SHA256_SIZE], struct rules_text *text)
{
	struct packer packer;
	pack_init(&packer, text->data, sizeof(text->data));
	pack_text(&packer, "domicile rules 1");
	pack_raw(&packer, cluster, 16);
	pack_raw(&packer, digest, SHA256_SIZE);
	assert(!packer.overflow);
	return pack_result(&packer);
}

static bool list_moves(const struct cluster_map *before, struct cluster_map *after, uint64_t sequence, bool continues)
{
	const struct signed_rules *old = &before->signed_rules;
	struct signed_rules *rules = &after->signed_rules;
	for (uint32_t i = 0, at = 0; i < after->binding_count; i++) {
		const struct map_binding *binding = &after->bindings[i];
		if (binding->pending_operation == 0)
			continue;
		struct rules_move *move = &rules->moves[rules->move_count++];
		*move = (struct rules_move){ .binding = *binding, .since = sequence };
		move->binding.policy = move->binding.pending_operation = 0;
		if (!pending_direction(after, binding, &move->from, &move->to))
			return false;
		while (at < old->move_count && map_binding_compare(&old->moves[at].binding, binding) < 0)
			at++;
		if (continues && at < old->move_count && map_binding_compare(&old->moves[at].binding, binding) == 0 &&
			rules_move_state(before, move) == MOVE_PENDING)
			move->since = old->moves[at].since;
	}
	return true;
}

static bool same_selectors(const struct selectors *a, const struct selectors *b)
{
	bool same = a->count == b->count;
	for (unsigned i = 0; same && i < a->count; i++)
		same = strcmp(a->at[i].text, b->at[i].text) == 0;
	return same;
}

static bool same_places(const struct policy *a, const struct policy *b)
{
	return same_selectors(&a->store_in, &b->store_in) && same_selectors(&a->never_in, &b->never_in) &&
	       same_selectors(&a->witness_in, &b->witness_in) && same_selectors(&a->read_from, &b->read_from) &&
	       a->transit == b->transit && a->encrypted == b->encrypted;
}

static void list_revisions(const struct cluster_map *before, struct cluster_map *after, uint64_t sequence)
{
	after->signed_rules.revision_count = after->policy_count;
	for (uint32_t i = 0; i < after->policy_count; i++) {
		const struct policy *old = map_policy_find(before, after->policies[i].id);
		struct rules_revision revision = { .latest = sequence };
		if (!signed_rules_required(&before->signed_rules)) {
			revision.previous = sequence; /* It may have changed any number of times. */
		} else if (old != NULL) {
			const struct rules_revision *was = &before->signed_rules.revisions[old - before->policies];
			revision.previous = was->latest;
			if (same_places(old, &after->policies[i]))
				revision = *was;
		}
		after->signed_rules.revisions[i] = revision;
	}
}

static bool list_authority(const struct cluster_map *map, struct rules_authority *authority)
{
	memcpy(authority->cas[authority->ca_count++], map->admin.spki_sha256, SIGNER_KEY_SIZE);
	if (map->admin_successor.since_epoch != 0)
		memcpy(authority->cas[authority->ca_count++], map->admin_successor.authority.spki_sha256,
			SIGNER_KEY_SIZE);
	const struct bytes kind = bytes_text("admin:");
	for (uint32_t i = 0; map->access.settings.enabled && i < map->access.principal_count; i++) {
		const struct access_principal principal = access_table_principal(&map->access, &map->access.entries[i]);
		if ((principal.roles & ACCESS_ROLE_ADMIN) == 0 || !bytes_starts_with(principal.name, kind))
			continue;
		if (authority->signer_count == RULES_SIGNERS_MAX)
			return false;
		rules_signer_id(
			bytes_of((const uint8_t *)principal.name.data + kind.size, principal.name.size - kind.size),
			authority->signers[authority->signer_count++]);
	}
	return true;
}

bool rules_restate(const struct cluster_map *before, struct cluster_map *after, uint64_t sequence, bool required)
{
	const struct rules_statement *old = &before->signed_rules.seal->statement;
	struct rules_statement *statement = &after->signed_rules.seal->statement;
	const bool continues = old->sequence != 0 && sequence == old->sequence + 1;
	assert(before != after);
	assert(sequence > old->sequence);
	memset(after->signed_rules.seal, 0, sizeof(*after->signed_rules.seal));
	after->signed_rules.move_count = after->signed_rules.revision_count = 0;
	statement->sequence = sequence;
	statement->required = required;
	if (continues) {
		statement->history_count = (uint8_t)(old->history_count + (old->history_count < RULES_HISTORY_MAX));
		rules_statement_digest(old, statement->history[0]);
		memcpy(statement->history + 1, old->history, (size_t)(statement->history_count - 1) * SHA256_SIZE);
	}
	if (!list_authority(after, &statement->authority))
		return false;
	if (!required)
		return true;
	list_revisions(before, after, sequence);
	bool consistent = list_moves(before, after, sequence, continues);
	for (unsigned i = 0; consistent && i < RULES_SECTIONS; i++)
		consistent = rules_section_digest(after, (enum rules_section)i, statement->sections[i]);
	return consistent;
}

bool rules_attach(const struct cluster_map *before, struct cluster_map *after, const struct signature *signature)
{
	struct signed_rules *rules = &after->signed_rules;
	const struct rules_statement *old = &before->signed_rules.seal->statement;
	if (!rules_seal_set_signature(rules->seal, signature))
		return false;
	if (old->sequence == 0 ||
		memcmp(&old->authority, &rules->seal->statement.authority, sizeof(old->authority)) == 0)
		return true;
	if (rules->handover_count == RULES_HANDOVERS_MAX)
		memmove(rules->handovers, rules->handovers + 1, --rules->handover_count * sizeof(*rules->handovers));
	rules->handovers[rules->handover_count++] = *rules->seal;
	return true;
}
