/* Load reports and the autopilot's part of the map: whatever decodes must be complete, and encode to the same bytes. */
#include <assert.h>

#include "policy/autopilot/describe.h"
#include "policy/autopilot/load_report.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void fuzz_report(struct bytes input)
{
	struct load_report report;
	struct shard_load load;
	size_t heard = 0, shards = 0;
	uint64_t node;
	if (!load_report_open(input, &report))
		return;
	while (load_report_next_heard(&report, &node))
		heard++;
	while (load_report_next_shard(&report, &load))
		shards++;
	assert(load_report_size(report.disk.measured, heard, shards) == input.size);
}

static void fuzz_state(struct bytes input)
{
	static struct cluster_map map;
	static uint8_t encoded[sizeof(map.controller) + 16];
	char words[DECISION_TEXT_MAX];
	struct unpacker unpacker;
	struct packer packer;
	struct text text;
	unpack_init(&unpacker, input);
	controller_state_codec(codec_reader(&unpacker), &map.controller);
	if (unpacker.bad)
		return;
	pack_init(&packer, encoded, sizeof(encoded));
	controller_state_codec(codec_writer(&packer), &map.controller);
	assert(bytes_equal(pack_result(&packer), bytes_of(input.data, unpacker.at)));
	for (unsigned i = 0; i < map.controller.decision_count; i++) {
		text_init(&text, words, sizeof(words));
		decision_action(&map, &map.controller.decisions[i], &text);
		decision_reason(&map, &map.controller.decisions[i], &text);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	fuzz_report(bytes_of(data, size));
	fuzz_state(bytes_of(data, size));
	return 0;
}
