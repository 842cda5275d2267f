/* Reads a node's access logs and ledger, from the node, a copy of its data directory, or its archive. */
#include <errno.h>
#include <glob.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "policy/access_log/block.h"
#include "tools/audit/access_query.h"
#include "tools/cli/errors.h"

/* Returns NULL on failure. */
static dom_call *ask(struct session *session, struct log_source *source, const char *verb, struct bytes body,
	struct unpacker *answer)
{
	dom_call *call = client_admin(session->client, source->node, verb, body, session->invocation->timeout_ms);

	if (call == NULL)
		abort();
	if (dom_call_wait(call) != DOM_OK) {
		snprintf(source->why, sizeof(source->why), "%s", dom_call_message(call));
		dom_call_free(call);
		return NULL;
	}
	const dom_bytes value = dom_call_value(call, 0);
	unpack_init(answer, bytes_of(value.data, value.size));
	return call;
}

static bool malformed(struct log_source *source)
{
	snprintf(source->why, sizeof(source->why), "the node sent a malformed reply");
	return false;
}

/* The result is sorted, and empty if nothing matches. */
static glob_t find_files(const char *directory, const char *pattern)
{
	char path[2 * PATH_MAX];
	glob_t found = { 0 };
	size_t size = 0;

	for (; *directory != '\0' && size < PATH_MAX; directory++) {
		if (strchr("\\*?[", *directory) != NULL)
			path[size++] = '\\';
		path[size++] = *directory;
	}
	snprintf(path + size, sizeof(path) - size, "/%s", pattern);
	if (glob(path, 0, NULL, &found) == GLOB_NOSPACE)
		abort();
	return found;
}

static void add_listed(struct listed_log **logs, size_t *count, struct listed_log log)
{
	if (!ARRAY_APPEND(*logs, *count, log))
		abort();
}

bool source_list(struct session *session, struct log_source *source, struct listed_log **logs, size_t *count)
{
	struct unpacker answer;

	*logs = NULL;
	*count = 0;
	if (source->directory != NULL) {
		glob_t found = find_files(source->directory, "access/*");

		for (size_t i = 0; i < found.gl_pathc; i++) {
			const uint64_t policy = strtoull(strrchr(found.gl_pathv[i], '/') + 1, NULL, 16);

			if (policy != CHECKPOINT_LOG)
				add_listed(logs, count, (struct listed_log){ .policy = policy });
		}
		globfree(&found);
		return true;
	}
	dom_call *call = ask(session, source, "accesslog.list", bytes_of(NULL, 0), &answer);
	if (call == NULL)
		return false;
	while (!answer.bad && answer.at < answer.size) {
		const uint64_t policy = unpack_u64(&answer);

		add_listed(logs, count, (struct listed_log){ policy, unpack_u8(&answer) != 0 });
	}
	dom_call_free(call);
	return !answer.bad || malformed(source);
}

bool source_is_encrypted(const char *directory)
{
	/* ENVELOPE_MAGIC of storage/encryption/envelope.h, with which every encrypted segment begins. */
	static const uint8_t magic[] = { 0xd0, 'E', 'N', 1 };
	glob_t found = find_files(directory, "access/*/*.alog");
	bool is_encrypted = false;

	for (size_t i = 0; i < found.gl_pathc && !is_encrypted; i++) {
		FILE *file = fopen(found.gl_pathv[i], "re");
		uint8_t start[sizeof(magic)];

		if (file == NULL) /* read_files() reports it. */
			continue;
		is_encrypted = fread(start, sizeof(start), 1, file) == 1 && memcmp(start, magic, sizeof(magic)) == 0;
		fclose(file);
	}
	globfree(&found);
	return is_encrypted;
}

static bool read_files(struct log_source *source, uint64_t policy, source_segment_fn *fn, void *arg)
{
	static uint8_t bytes[LOG_FILE_MAX];
	char pattern[64];
	bool read = true;

	snprintf(pattern, sizeof(pattern), "access/%016" PRIx64 "/*.alog", policy);
	glob_t found = find_files(source->directory, pattern);
	for (size_t i = 0; i < found.gl_pathc && read; i++) {
		FILE *file = fopen(found.gl_pathv[i], "re");
		const size_t size = file == NULL ? 0 : fread(bytes, 1, sizeof(bytes), file);

		read = file != NULL && !ferror(file);
		if (read)
			fn(arg, bytes_of(bytes, size));
		else
			snprintf(source->why, sizeof(source->why), "%s: %s", found.gl_pathv[i], strerror(errno));
		if (file != NULL)
			fclose(file);
	}
	globfree(&found);
	return read;
}

bool source_read(struct session *session, struct log_source *source, uint64_t policy, uint64_t since_us,
	source_segment_fn *fn, void *arg)
{
	if (source->archived != NULL)
		return archive_access_log(source->archive, source->archived,
			log_index_find(source->archived->index, policy), since_us, fn, arg, &source->expired_us,
			source->why);
	if (source->directory != NULL)
		return read_files(source, policy, fn, arg);
	for (uint64_t sequence = 1; sequence != 0;) {
		uint8_t body[3 * sizeof(uint64_t)];
		struct unpacker answer;
		struct packer packer;

		pack_init(&packer, body, sizeof(body));
		pack_u64(&packer, policy);
		pack_u64(&packer, sequence);
		pack_u64(&packer, sequence == 1 ? since_us : 0);
		dom_call *call = ask(session, source, "accesslog.read", pack_result(&packer), &answer);
		if (call == NULL)
			return false;
		const uint64_t next = unpack_u64(&answer);
		const bool valid = !answer.bad && (next == 0 || next > sequence);
		if (valid)
			fn(arg, unpack_raw(&answer, answer.size - answer.at));
		dom_call_free(call);
		if (!valid)
			return malformed(source);
		sequence = next;
	}
	return true;
}

/* The chain refers to the files by the directory's name. */
int source_load_ledger(const struct invocation *invocation, const char *directory, struct chain *chain)
{
	glob_t found = find_files(directory, "ledger/*.led");
	int code = EXIT_OK;

	for (size_t i = 0; i < found.gl_pathc && code == EXIT_OK; i++)
		code = chain_load(invocation, found.gl_pathv[i], chain);
	for (uint32_t i = 0; i < chain->file_count; i++)
		chain->files[i].name = directory;
	globfree(&found);
	return code;
}

bool source_ledger(struct session *session, struct log_source *source, struct chain *chain)
{
	if (source->directory == NULL)
		return chain_fetch(session, source->node, source->place->text, chain, source->why);
	snprintf(source->why, sizeof(source->why), "its ledger files cannot be read");
	return source_load_ledger(session->invocation, source->directory, chain) == EXIT_OK;
}

int source_identify(const struct invocation *invocation, const char *directory, uint64_t *incarnation)
{
	struct chain chain;

	chain_init(&chain);
	int code = source_load_ledger(invocation, directory, &chain);
	*incarnation = chain.incarnation;
	if (code == EXIT_OK && chain.incarnation == 0)
		code = fail(invocation, "DOM-D003", "--copy is not a copy of a node's data directory",
			"pass a directory that contains the node's access/ and ledger/", "%s has no ledger/*.led",
			directory);
	chain_free(&chain);
	return code;
}
