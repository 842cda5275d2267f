/* server/redis/commands.h: every command in one table: what runs it, what COMMAND says of it, what docs/compat.md
 * shows. A command that is not here does not exist. */
#ifndef DOMICILE_SERVER_REDIS_COMMANDS_H
#define DOMICILE_SERVER_REDIS_COMMANDS_H

#include "server/redis/types/value.h"

struct caller;
struct request;

/* How a command is carried out: what it waits for, and what waits for it. */
enum command_kind {
	COMMAND_CONNECTION, /* at once, without the store */
	COMMAND_ONE,	    /* on one key */
	COMMAND_COUNT,	    /* on each key by itself; the sum is answered */
	COMMAND_EACH,	    /* on each key by itself; the answers are, in an array */
	COMMAND_WHOLE,	    /* on all its keys at one point */
	COMMAND_TASK	    /* asks the store in a way of its own */
};
enum command_flag {
	COMMAND_WRITES = 1 << 0,
	COMMAND_FAST = 1 << 1,	   /* for COMMAND: constant or logarithmic time */
	COMMAND_ALONE = 1 << 2,	   /* waits for all before it on its connection, and all after wait for it */
	COMMAND_UNQUEUED = 1 << 3, /* runs at once although MULTI is open */
	COMMAND_NO_MULTI = 1 << 4, /* cannot stand between MULTI and EXEC */
	COMMAND_BLIND = 1 << 5,	   /* sets keys whatever was there: set_is_blind, or always */
	COMMAND_SNAPSHOT = 1 << 6, /* reads only, of each key its own newest state: needs no point for all */
	COMMAND_GREETS = 1 << 7,   /* also of a client that has not said who it is */
	COMMAND_NUMKEYS = 1 << 8,  /* The argument before key_first is the number of keys. */
};

enum script_result {
	SCRIPT_DONE,	   /* The reply is written. The changes are committed, even if the reply is an error. */
	SCRIPT_ABORTED,	   /* An error is written. Nothing is committed, and an enclosing EXEC fails with that error. */
	SCRIPT_OVER_LIMIT, /* The same, unless the script saw inconsistent reads: then it runs again. */
	SCRIPT_RESTART,	   /* whole_call() returned false. */
	SCRIPT_RUNNING	   /* whole_script_done() will give the result. */
};
/* Runs a script from its beginning, through whole_call(). It may be run several times for one request. */
typedef enum script_result script_fn(struct request *holder, struct request *script, struct writer *reply);

typedef void answer_fn(struct caller *caller, const struct bytes *arguments, uint32_t count, struct writer *reply);
typedef void task_fn(struct request *request);

struct command {
	const char *name; /* small letters */
	int8_t arity;	  /* with the name; negative: at least so many */
	uint8_t kind;
	uint16_t flags;
	uint8_t key_first, key_step; /* 0: none */
	int8_t key_last;	     /* -1: to the end */
	run_fn *run;
	answer_fn *answer;
	task_fn *task;
	script_fn *script;    /* Instead of `run`, with COMMAND_WHOLE. */
	task_fn *script_free; /* Releases request->script_state, even during a run. May be NULL. */
	/* Decides COMMAND_ALONE for each request. May be NULL. */
	bool (*is_alone)(const struct caller *caller, const struct bytes *arguments, uint32_t count);
	const char *group, *since, *syntax, *summary;
	const char *difference; /* from Redis, for the documentation; NULL: none */
};

extern const struct command commands[];
extern const uint32_t command_count;

/* NULL: there is none of this name, in any case of letters. */
const struct command *command_find(struct bytes name);
bool command_arity_fits(const struct command *command, uint32_t argument_count);
bool command_is_whole(const struct command *command, uint32_t argument_count); /* no key lacks its value */
/* How many keys these arguments hold. */
uint32_t command_key_count(const struct command *command, uint32_t argument_count);
/* The same, but 0 if the arguments are malformed, and honouring COMMAND_NUMKEYS. */
uint32_t command_keys_in(const struct command *command, const struct bytes *arguments, uint32_t count);
static inline uint32_t command_key_position(const struct command *command, uint32_t key)
{
	return command->key_first + key * command->key_step;
}
bool command_is_blind(const struct command *command, const struct bytes *arguments, uint32_t count);

#endif
