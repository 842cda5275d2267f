/* The map's backup state, its changes and the shards' reports: whatever decodes must encode to the same bytes. */
#include <assert.h>
#include <stdlib.h>

#include "policy/backup/change.h"
#include "policy/backup/inheritance.h"
#include "policy/backup/report.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static uint8_t encoded[64 << 10];

static void fuzz_state(struct bytes input)
{
	static struct backup_stream streams[16];
	static struct backup_state state = { .streams = streams, .stream_max = 16 };
	struct unpacker unpacker;
	struct packer packer;

	unpack_init(&unpacker, input);
	backup_state_codec(codec_reader(&unpacker), &state);
	if (unpacker.bad)
		return;
	pack_init(&packer, encoded, sizeof(encoded));
	backup_state_codec(codec_writer(&packer), &state);
	assert(bytes_equal(pack_result(&packer), bytes_of(input.data, unpacker.at)));
	assert(backup_targets_to_commit(&state) >> state.target_count == 0);
}

static void fuzz_report(struct bytes input)
{
	struct backup_report report;
	struct unpacker unpacker;
	struct packer packer;

	unpack_init(&unpacker, input);
	backup_report_decode(&unpacker, &report);
	if (unpacker.bad)
		return;
	pack_init(&packer, encoded, sizeof(encoded));
	backup_report_encode(&report, &packer);
	assert(bytes_equal(pack_result(&packer), bytes_of(input.data, unpacker.at)));
}

static void fuzz_change(struct bytes input, uint8_t kind)
{
	static struct change change;
	struct backup_change backup;

	change.kind = kind;
	change.backup = input;
	if (!backup_change_unwrap(&change, &backup))
		return;
	void *storage = malloc(backup_change_storage_size(&backup));

	backup_change_wrap_large(&backup, storage, &change);
	assert(change.kind == kind);
	assert(bytes_equal(change.backup, input));
	free(storage);
}

static void fuzz_inheritance(struct bytes input)
{
	struct inheritance inheritance;
	struct inheritance_target target;
	struct unpacker list;
	unsigned count = 0;

	if (!inheritance_decode(input, &inheritance))
		return;
	for (unpack_init(&list, inheritance.targets); inheritance_next_target(&list, &target);)
		count++;
	assert(unpack_end(&list) && count <= INHERITED_TARGETS_MAX);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	fuzz_state(bytes_of(data, size));
	fuzz_report(bytes_of(data, size));
	fuzz_inheritance(bytes_of(data, size));
	fuzz_change(bytes_of(data, size), CHANGE_BACKUP);
	fuzz_change(bytes_of(data, size), CHANGE_BACKUP_STEP);
	return 0;
}
