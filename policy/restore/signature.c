/* See signature.h. */
#include "policy/restore/signature.h"

#include <assert.h>

#include "policy/signed/verify.h"

struct bytes restore_signed_text(const struct cluster_map *map, const struct restore_request *request,
	const struct restore_task *tasks, uint32_t count, struct restore_text *text)
{
	static const char label[] = "domicile restore plan";
	uint8_t bytes[SHA256_SIZE + RESTORE_REQUEST_SIZE_MAX], digest[SHA256_SIZE] = { 0 };
	struct restore_request job = *request;
	struct packer packer;

	/* A hash chain over the requests of the jobs. */
	for (uint32_t i = 0; i < count; i++) {
		job.source = tasks[i].source;
		pack_init(&packer, bytes, sizeof(bytes));
		pack_raw(&packer, digest, sizeof(digest));
		restore_options_codec(codec_writer(&packer), (struct restore_request *)&job);
		assert(!packer.overflow);
		sha256_of(pack_result(&packer), digest);
	}
	pack_init(&packer, text->data, sizeof(text->data));
	pack_raw(&packer, label, sizeof(label));
	pack_raw(&packer, map->cluster, sizeof(map->cluster));
	pack_raw(&packer, digest, sizeof(digest));
	assert(!packer.overflow);
	return pack_result(&packer);
}

/* RP8: with signed rules, a node creates a job from the map only if a cluster admin has signed its stage, options and
 * sources in the last 7 days. The job still checks its node and each key's destination against the verified rules. */
const char *restore_record_refusal(const struct cluster_map *map, const struct restore_record *record,
	const struct rules_verifier *verifier, uint64_t wall_us)
{
	struct restore_text text;
	struct signature signature;
	struct unpacker unpacker;

	if (!signed_rules_required(&map->signed_rules))
		return NULL;
	if (record->signature_size == 0)
		return "the cluster requires signed rules, and the restore is not signed; run it with a current domctl";
	unpack_init(&unpacker, bytes_of(record->signature, record->signature_size));
	signature_decode(&unpacker, &signature);
	if (!unpack_end(&unpacker) ||
		!rules_verify_text(map, &signature,
			restore_signed_text(map, &record->request, restore_tasks_of(map->restores, record),
				record->task_count, &text),
			verifier))
		return "the restore has no valid signature of a cluster admin; see `domctl rules status`";
	/* The ID is the time of the plan. This limits how long a forger can replay it. */
	if (wall_us > record->request.id && wall_us - record->request.id > UINT64_C(1000000) * RESTORE_KEPT_S)
		return "the restore was signed more than 7 days ago; check the clocks, and run it again";
	return NULL;
}
