/* The messages between a node and a script worker process. Each is a RESP array of bulk strings, and the first names
 * its kind. The node trusts nothing that a worker sends.
 *
 *   node to worker                                       worker to node
 *                                                        READY                    once, when it is confined
 *   RUN sha source protocol seed numkeys key... arg...   CALL protocol arg...     awaits REPLY or CANCEL
 *   COMPILE source                                       CHECK arg...             redis.acl_check_cmd; likewise
 *   REPLY resp                                           LOG level text
 *   CANCEL      ends the run; no message follows         DONE resp | INVALID resp | TOO_LARGE | NO_MEMORY
 *
 * A worker exits after TOO_LARGE and NO_MEMORY. It sends SPENT before DONE if it should not be used again. */
#ifndef DOMICILE_SERVER_REDIS_SCRIPT_PROTOCOL_H
#define DOMICILE_SERVER_REDIS_SCRIPT_PROTOCOL_H

#include <assert.h>

#include "server/redis/resp/number.h"
#include "server/redis/resp/reader.h"
#include "server/redis/resp/writer.h"

#define SCRIPT_WORKER_NAME "domicile-lua" /* argv[0] and process name. */
#define SCRIPT_WORKER_FLAG "__script-worker"

enum {
	SCRIPT_MEMORY_MAX = 64 << 20, /* Bytes of Lua heap. */
	SCRIPT_DATA_MAX = 16 << 20,   /* Bytes in the arguments or the reply of a script, or of one of its commands. */
	SCRIPT_ARGUMENT_COST = 32,    /* Added to the size of each argument. It bounds their number. */
	SCRIPT_LOG_LINE_MAX = 512,    /* Bytes. */
	SCRIPT_LOG_LINES_MAX = 16,    /* Per run. */
	SCRIPT_SHA_SIZE = 40,	      /* Hex digits. */
};
static_assert((int)SCRIPT_DATA_MAX <= (int)READER_ARGUMENT_MAX, "a reply travels as one bulk string");

enum script_message {
	MESSAGE_SCRIPT_RUN = 'R',
	MESSAGE_SCRIPT_COMPILE = 'P',
	MESSAGE_SCRIPT_REPLY = 'A',
	MESSAGE_SCRIPT_CANCEL = 'X',

	MESSAGE_SCRIPT_READY = 'r',
	MESSAGE_SCRIPT_CALL = 'c',
	MESSAGE_SCRIPT_CHECK = 'k',
	MESSAGE_SCRIPT_LOG = 'l',
	MESSAGE_SCRIPT_SPENT = 's',
	MESSAGE_SCRIPT_DONE = 'd',
	MESSAGE_SCRIPT_INVALID = 'i', /* The source does not compile. */
	MESSAGE_SCRIPT_TOO_LARGE = 't',
	MESSAGE_SCRIPT_NO_MEMORY = 'm',
};

/* Positions of the fields of RUN. The kind is at 0. */
enum { RUN_SHA = 1, RUN_SOURCE, RUN_PROTOCOL, RUN_SEED, RUN_KEY_COUNT, RUN_KEYS };

/* `field_count` bulk strings must follow. */
static inline void script_message_begin(struct writer *out, enum script_message kind, size_t field_count)
{
	const char letter = (char)kind;
	write_array(out, field_count + 1);
	write_bulk(out, bytes_of(&letter, 1));
}

static inline void script_message_add_number(struct writer *out, int64_t number)
{
	char text[NUMBER_SIZE_MAX];
	write_bulk(out, bytes_of(text, number_write(text, number)));
}

/* An enum script_message, or anything else if the message is malformed. */
static inline int script_message_kind(const struct reader *in)
{
	return in->arguments[0].size == 1 ? *(const uint8_t *)in->arguments[0].data : 0;
}

#endif
