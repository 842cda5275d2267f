/* See policy/access/refusals.h. */
#include "policy/access/refusals.h"

#include "policy/access/evaluate.h"

static struct access_refusal *slot_for(struct access_refusals *refusals, const char *principal)
{
	struct access_refusal *slot = refusals->at;

	for (uint32_t i = 0; i < refusals->count; i++) {
		if (strcmp(refusals->at[i].principal, principal) == 0)
			return &refusals->at[i];
		if (refusals->at[i].last_us < slot->last_us)
			slot = &refusals->at[i];
	}
	if (refusals->count < ACCESS_REFUSALS_MAX)
		slot = &refusals->at[refusals->count++];
	assert(strlen(principal) < sizeof(slot->principal));
	*slot = (struct access_refusal){ 0 };
	memcpy(slot->principal, principal, strlen(principal) + 1);
	return slot;
}

void access_refusals_add(struct access_refusals *refusals, const char *principal, uint8_t missing, uint64_t now_us)
{
	struct access_refusal *refusal = slot_for(refusals, principal);

	refusal->missing |= missing;
	refusal->count++;
	refusal->last_us = now_us;
}

void access_refusals_forget(struct access_refusals *refusals, const struct access_table *table)
{
	uint32_t kept = 0;

	for (uint32_t i = 0; i < refusals->count; i++) {
		const struct access_caller caller = access_caller_of(table, bytes_text(refusals->at[i].principal));

		if (caller.count == 0)
			refusals->at[kept++] = refusals->at[i];
	}
	refusals->count = kept;
}

/* The released encoding uses the bit of ACCESS_ERASE for a missing role, so the two bits change places. */
static uint8_t swap_role_and_erase(uint8_t missing)
{
	const uint8_t both = ACCESS_NEEDS_ROLE | ACCESS_ERASE, present = missing & both;

	return present == 0 || present == both ? missing : missing ^ both;
}

static void refusal_codec(struct codec codec, struct access_refusal *refusal)
{
	uint8_t missing = codec.in ? 0 : swap_role_and_erase(refusal->missing);

	CODEC_TEXT(codec, refusal->principal);
	codec_u8(codec, &missing);
	CODEC_SET(codec, refusal->missing, swap_role_and_erase(missing));
	codec_u64(codec, &refusal->count);
	codec_u64(codec, &refusal->last_us);
}
CODEC_ITERATOR(access_refusal_next, refusal_codec, struct access_refusal)

void access_refusals_encode(const struct access_refusals *refusals, struct packer *packer)
{
	for (uint32_t i = 0; i < refusals->count; i++)
		refusal_codec(codec_writer(packer), (struct access_refusal *)&refusals->at[i]);
}
