/* What the main loop (relay.c) and a reactor (redis/relay_io.c, redis/relay_commands.c) share.
 *
 * A connection's letters travel in order: OPEN, then INPUT and OUTPUT, perhaps GONE, then CLOSE and RELEASE. The main
 * loop sends nothing after CLOSE, and the reactor nothing after RELEASE, so the main loop then frees the relay. The
 * four control letters are part of it, so closing needs no memory.
 *
 * An item is one forwarded command, or one run of replies that the reactor prepared while earlier commands were still
 * unanswered. The main loop answers items in order, and both sides number them from 1, modulo 2^32. */
#ifndef DOMICILE_SERVER_REDIS_RELAY_RELAY_INTERNAL_H
#define DOMICILE_SERVER_REDIS_RELAY_RELAY_INTERNAL_H

#include <stdatomic.h>

#include "server/redis/redis.h"
#include "server/redis/relay.h"
#include "server/redis/socket.h"

enum {
	INPUT_WINDOW = 32 << 10,   /* Bytes of unconsumed INPUT letters at which the socket is no longer read. */
	OUTPUT_WINDOW = 256 << 10, /* Bytes of the main loop's replies that may wait at the reactor. */
	KEY_SLOTS = 256,
	SESSION_SLOTS = 64,
};

enum relay_letter_kind { RELAY_OPEN, RELAY_INPUT, RELAY_OUTPUT, RELAY_GONE, RELAY_CLOSE, RELAY_RELEASE };

struct relay_letter {
	struct list link;
	enum relay_letter_kind kind;
	struct redis_relay *relay;
};

struct input_letter {
	struct relay_letter head;
	uint64_t sent;			    /* Bytes of all OUTPUT letters that have left the reactor. */
	size_t held;			    /* Bytes of the reactor's output buffer, if it is large. */
	size_t commands_size, replies_size; /* They follow in this order. */
	bool ended;			    /* The client sends no more. */
	uint8_t data[];
};

/* The connection's state, as far as a plain read depends on it. */
struct read_context {
	struct dom_actor actor;
	char prefix[REDIS_PREFIX_MAX];
	uint8_t protocol;
};

struct output_letter {
	struct relay_letter head;
	uint64_t consumed;  /* Memory of all INPUT letters that the main loop has used up. */
	size_t read_ahead;  /* Bytes by which unconsumed INPUT letters may exceed INPUT_WINDOW. */
	uint64_t map_epoch; /* Of a map under which the user may still be logged in; 0 if unknown. */
	uint32_t answered;  /* The last item whose replies are all in this letter or earlier ones. */
	bool last;	    /* The reactor sends what it has, then says GONE. */
	bool idle;	    /* All consumed input is answered, and `context` is valid. */
	struct read_context context;
	size_t size;
	uint8_t data[];
};

/* One reactor's part. */
struct relay_worker {
	/* Constant. */
	const struct relay_host *host;
	uint32_t number;
	struct event_base *base;
	dom_session *session;
	const uint8_t *rules; /* enum command_rule, by position in commands[]. */

	uint32_t connections;	   /* The main loop's. */
	_Atomic uint64_t commands; /* That the reactor has answered. */

	/* The reactor's. */
	struct reader spare;
	struct writer staged_commands, staged_replies; /* For the next INPUT letter; empty between events. */
	struct writer keys;			       /* Backs read.keys. */
	struct relay_read read;
	struct session_mark {
		uint64_t shard, index;
	} marks[SESSION_SLOTS]; /* What the session is known to include. */
};

struct relay_main_side {
	struct caller *caller; /* NULL after CLOSE. */
	struct list input;     /* INPUT letters. */
	size_t input_memory;   /* Of those letters. */
	size_t input_offset;   /* Bytes of the first one's commands that the reader has. */
	uint64_t consumed, consumed_told;
	size_t read_ahead_told; /* In the last OUTPUT letter. */
	uint64_t passed, sent;	/* Bytes of all OUTPUT letters, and those that have left the reactor. */
	size_t held;
	uint32_t taken, answered; /* Items. */
	bool last_told, gone;
};

struct relay_reactor_side {
	struct redis_socket socket;
	struct event *readable;
	struct reader reader; /* Between events it holds at most the start of one command. */
	struct writer output;
	size_t output_sent;
	uint64_t posted, consumed;	    /* Memory of INPUT letters. */
	uint64_t received, sent, sent_told; /* Bytes of OUTPUT letters. */
	size_t held_told;
	size_t read_ahead; /* From the last OUTPUT letter. */
	bool reading, ended, last, gone;
	bool stalled; /* The socket was full during this event. */

	/* While it is set, the reactor knows where each command begins and that none has changed `context`. Otherwise
	 * it forwards all input unparsed, and does not count items. */
	bool in_sync;
	struct read_context context;
	uint64_t map_epoch;
	uint32_t items, answered;
	uint32_t key_items[KEY_SLOTS]; /* By key hash, the last item that used such a key. */
};

struct redis_relay {
	struct relay_worker *worker;
	struct relay_letter open, gone, close, release;
	atomic_bool ending; /* Set by the main loop. The reactor starts no read after that. */

	/* Written by the reactor, for CLIENT LIST. */
	_Atomic uint64_t commands, active_ns;
	_Atomic(const struct command *) last_command; /* NULL unless the reactor answered the latest one. */

	struct relay_main_side main;
	struct relay_reactor_side reactor;
};

static inline size_t input_letter_memory(const struct input_letter *letter)
{
	return sizeof(*letter) + letter->commands_size + letter->replies_size;
}

static inline bool relay_input_is_full(const struct redis_relay *relay)
{
	const struct relay_worker *worker = relay->worker;
	const size_t staged = worker->staged_commands.size + worker->staged_replies.size;

	return relay->reactor.posted - relay->reactor.consumed + staged >= INPUT_WINDOW;
}

/* On the reactor. Both set output.failed if the connection cannot go on. */
void relay_take_commands(struct redis_relay *relay); /* Answers or stages what the reader holds. */
void relay_post_input(struct redis_relay *relay);    /* Sends what is staged, and the state of the output. */

#endif
