/* The parsers of short fields. The first byte of the input selects one. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/large_key.h"
#include "client/domicile.h"
#include "policy/access/credential.h"
#include "policy/map/access_table.h"
#include "policy/backup/report.h"
#include "policy/map/subject.h"
#include "server/redis/glob.h"
#include "tests/fuzz/edits.h"
#include "wire/certificate.h"
#include "base/resolve.h"
#include "wire/command_retain.h"
#include "wire/hold.h"
#include "wire/subject.h"
#include "wire/trace.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { INPUT_MAX = 1024 };

static void check_credential(struct bytes input)
{
	uint8_t encoded[ACCESS_CREDENTIAL_MAX];
	struct credential credential;
	struct packer packer;

	if (!credential_decode(input, &credential))
		return;
	assert(credential.hash.iterations >= 1);
	assert(credential.hash.iterations <= PASSWORD_ITERATIONS_MAX);
	pack_init(&packer, encoded, sizeof(encoded));
	credential_encode(&credential, &packer);
	assert(bytes_equal(pack_result(&packer), input));
}

/* Two names must never give the same identity. */
static void check_certificate_name(struct bytes input)
{
	static const char *const endings[] = { "", ".place.c", ".admin.c", ".client.eu.place.c",
		".operator.admin.eu.place.c" };
	char *text = strndup(input.data, input.size), dns[2 * INPUT_MAX], again[sizeof(dns)];
	struct certificate_name name;
	const char *why;

	for (size_t i = 0; i < sizeof(endings) / sizeof(*endings); i++) {
		snprintf(dns, sizeof(dns), "%s%s", text, endings[i]);
		if (certificate_name_parse(dns, &name, &why) != STATUS_OK)
			continue;
		const bool written = certificate_dns_of(&name, again, sizeof(again));

		assert(written && strcmp(again, dns) == 0);
	}
	free(text);
}

static void check_address(struct bytes input)
{
	char *text = strndup(input.data, input.size);

	assert(!resolve_well_formed(text) || strchr(text, ':') != NULL);
	free(text);
}

/* SCAN reads only the keys under a pattern's prefix. */
static void check_glob(struct bytes input)
{
	const uint8_t *data = input.data;
	const struct bytes text = bytes_of(data, input.size / 3),
			   pattern = bytes_of(data + text.size, input.size - text.size);
	const size_t prefix = glob_prefix(pattern);
	uint8_t escaped[2 * INPUT_MAX];

	if (glob_matches(pattern, text, false))
		assert(text.size >= prefix && memcmp(text.data, pattern.data, prefix) == 0);
	for (size_t i = 0; i < text.size; i++) {
		escaped[2 * i] = '\\';
		escaped[2 * i + 1] = data[i];
	}
	assert(glob_matches(bytes_of(escaped, 2 * text.size), text, input.size % 2));
}

static void check_token(struct bytes token)
{
	dom_session *session = dom_session_new((dom_bytes){ token.data, token.size });

	if (session == NULL)
		return;
	const dom_bytes first = dom_session_token(session);
	dom_session *copy = dom_session_new(first);
	const dom_bytes second = dom_session_token(copy);

	assert(bytes_equal(bytes_of(first.data, first.size), bytes_of(second.data, second.size)));
	dom_session_free(copy);
	dom_session_free(session);
}

static void check_session(struct bytes input)
{
	uint8_t hashed[INPUT_MAX + sizeof(uint64_t)];
	struct packer packer;

	pack_init(&packer, hashed, sizeof(hashed));
	pack_raw(&packer, input.data, input.size);
	pack_u64(&packer, hash64(input));
	check_token(input);
	check_token(pack_result(&packer));
}

static void check_traceparent(struct bytes input)
{
	uint8_t text[] = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01-more";
	struct trace_context trace;
	struct unpacker script;

	unpack_init(&script, input);
	apply_edits(&script, text, sizeof(text));
	if (!trace_parse(bytes_of(text, unpack_u8(&script) % sizeof(text)), &trace) || !trace_parse(input, &trace))
		assert(!trace_is_recorded(&trace));
}

static void check_holds(struct bytes input)
{
	static uint8_t encoded[HOLD_ROW_SIZE_MAX];
	struct packer packer = { .data = encoded, .capacity = sizeof(encoded) };
	struct retain_step step;
	struct hold_edit edit;
	struct hold_row row;

	if (retain_step_decode(input, &step)) {
		retain_step_encode(&step, &packer);
		assert(bytes_equal(pack_result(&packer), input));
	}
	if (hold_row_decode(input, &row)) {
		const struct bytes again = hold_row_encode(&row, encoded);

		assert(bytes_equal(again, input) &&
			(hold_row_level(input) == HOLD_NONE) == (row.hold_count == 0 && !hold_row_is_sealed(&row)));
	}
	if (hold_edit_decode(input, &edit)) {
		const struct bytes again = hold_edit_encode(&edit, encoded);

		assert(bytes_equal(again, input));
	}
}

static void check_subject_rows(struct bytes input)
{
	uint8_t encoded[SUBJECT_JOB_HEAD_SIZE + INPUT_MAX];
	struct subject_entry entry;
	struct subject_job job;

	check_holds(input);
	if (subject_entry_decode(input, 0, &entry) == STATUS_OK) {
		const struct bytes again = subject_entry_encode(&entry, encoded);

		assert(bytes_equal(again, input));
	}
	if (subject_job_decode(input, &job) == STATUS_OK) {
		const struct bytes again = subject_job_encode(&job, encoded);

		assert(bytes_equal(again, input));
	}
}

/* The rows that a key owns, such as the chunks of its value, belong to its subject. */
static void check_subject_key(struct bytes key)
{
	static const uint8_t secret[HASH_SECRET_SIZE];
	struct subject subject, owner;

	if (key_is_internal(key_owner(key))) /* No application may write such an owner. */
		return;
	for (unsigned kind = SUBJECT_BY_SEGMENT; kind <= SUBJECT_BY_KEY; kind++) {
		const struct map_binding binding = { .subject = (uint8_t)kind };

		if (subject_with_secret(secret, &binding, key, &subject) != SUBJECT_KEY_USER)
			continue;
		const enum subject_match match = subject_with_secret(secret, &binding, key_owner(key), &owner);

		assert(match == SUBJECT_KEY_USER && hash128_equal(subject.hash, owner.hash));
	}
}

static void check_backup_progress(struct bytes input)
{
	struct backup_progress progress;
	uint8_t encoded[INPUT_MAX];
	struct unpacker unpacker;
	struct packer packer;

	unpack_init(&unpacker, input);
	const uint64_t stream = backup_progress_decode(&unpacker, &progress);

	if (unpacker.bad)
		return;
	pack_init(&packer, encoded, sizeof(encoded));
	backup_progress_encode(stream, &progress, &packer);
	assert(bytes_equal(pack_result(&packer), bytes_of(input.data, unpacker.at)));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static void (*const checks[])(struct bytes) = { check_credential, check_certificate_name, check_address,
		check_glob, check_session, check_traceparent, check_subject_rows, check_subject_key,
		check_backup_progress };

	if (size > 1 && size <= INPUT_MAX)
		checks[data[0] % (sizeof(checks) / sizeof(*checks))](bytes_of(data + 1, size - 1));
	return 0;
}
