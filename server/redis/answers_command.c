/* server/redis/answers_command.c: COMMAND: the table, told to clients: for completion, for where keys stand. */
#include "server/redis/answers.h"
#include "server/redis/redis_internal.h"

static bool writes(const struct command *command)
{
	return command->flags & COMMAND_WRITES;
}

static bool counts_keys(const struct command *command)
{
	return command->flags & COMMAND_NUMKEYS;
}

static void write_flags(const struct command *command, struct writer *reply)
{
	bool keys = command->key_first > 0, fast = command->flags & COMMAND_FAST;
	bool greets = command->flags & COMMAND_GREETS;
	write_set(reply, (size_t)(keys || writes(command)) + fast + greets);
	if (counts_keys(command))
		write_state(reply, "movablekeys");
	else if (keys || writes(command))
		write_state(reply, writes(command) ? "write" : "readonly");
	if (fast)
		write_state(reply, "fast");
	if (greets)
		write_state(reply, "no_auth");
}

static void write_categories(const struct command *command, struct writer *reply)
{
	bool keys = command->key_first > 0;
	write_set(reply, (size_t)keys + 1);
	if (keys)
		write_state(reply, counts_keys(command) ? "@scripting" : writes(command) ? "@write" : "@read");
	write_state(reply, command->flags & COMMAND_FAST ? "@fast" : "@slow");
}

/* The argument at begin_search is the number of keys, and the keys follow it. */
static void write_key_count_spec(struct writer *reply)
{
	write_text(reply, "keynum");
	write_text(reply, "spec");
	write_map(reply, 3);
	write_text(reply, "keynumidx");
	write_number(reply, 0);
	write_text(reply, "firstkey");
	write_number(reply, 1);
	write_text(reply, "keystep");
	write_number(reply, 1);
}

/* Where its keys are, as of 7.0: from this argument on, to that one, so many apart. */
static void write_key_places(const struct command *command, struct writer *reply)
{
	write_set(reply, command->key_first > 0);
	if (command->key_first == 0)
		return;
	write_map(reply, 3);
	write_text(reply, "flags");
	write_set(reply, 1);
	write_state(reply, writes(command) || counts_keys(command) ? "RW" : "RO");
	write_text(reply, "begin_search");
	write_map(reply, 2);
	write_text(reply, "type");
	write_text(reply, "index");
	write_text(reply, "spec");
	write_map(reply, 1);
	write_text(reply, "index");
	write_number(reply, command->key_first - counts_keys(command));
	write_text(reply, "find_keys");
	write_map(reply, 2);
	write_text(reply, "type");
	if (counts_keys(command)) {
		write_key_count_spec(reply);
		return;
	}
	write_text(reply, "range");
	write_text(reply, "spec");
	write_map(reply, 3);
	write_text(reply, "lastkey");
	write_number(reply, command->key_last < 0 ? -1 : command->key_last - command->key_first);
	write_text(reply, "keystep");
	write_number(reply, command->key_step);
	write_text(reply, "limit");
	write_number(reply, 0);
}

static void write_info(const struct command *command, struct writer *reply)
{
	write_array(reply, 10);
	write_text(reply, command->name);
	write_number(reply, command->arity);
	write_flags(command, reply);
	write_number(reply, counts_keys(command) ? 0 : command->key_first);
	write_number(reply, counts_keys(command) ? 0 : command->key_last);
	write_number(reply, counts_keys(command) ? 0 : command->key_step);
	write_categories(command, reply);
	write_set(reply, 0); /* tips */
	write_key_places(command, reply);
	write_set(reply, 0); /* subcommands */
}

static void write_docs(const struct command *command, struct writer *reply)
{
	write_text(reply, command->name);
	write_map(reply, 3);
	write_text(reply, "summary");
	write_text(reply, command->summary);
	write_text(reply, "since");
	write_text(reply, command->since);
	write_text(reply, "group");
	write_text(reply, command->group);
}

static void info(const struct bytes *names, uint32_t count, struct writer *reply)
{
	write_array(reply, count > 0 ? count : command_count);
	for (uint32_t i = 0; i < (count > 0 ? count : command_count); i++) {
		const struct command *command = count > 0 ? command_find(names[i]) : &commands[i];
		if (command)
			write_info(command, reply);
		else
			write_null(reply);
	}
}

static void docs(const struct bytes *names, uint32_t count, struct writer *reply)
{
	uint32_t known = count > 0 ? 0 : command_count;
	for (uint32_t i = 0; i < count; i++)
		known += command_find(names[i]) != NULL;
	write_map(reply, known);
	for (uint32_t i = 0; i < (count > 0 ? count : command_count); i++) {
		const struct command *command = count > 0 ? command_find(names[i]) : &commands[i];
		if (command)
			write_docs(command, reply);
	}
}

static void keys(const struct bytes *arguments, uint32_t count, struct writer *reply)
{
	const struct command *command = command_find(arguments[0]);
	if (!command) {
		write_error(reply, "ERR Invalid command specified");
	} else if (!command_arity_fits(command, count)) {
		write_error(reply, "ERR Invalid number of arguments specified for command");
	} else if (command->key_first == 0) {
		write_error(reply, "ERR The command has no key arguments");
	} else {
		uint32_t key_count = command_keys_in(command, arguments, count);
		write_array(reply, key_count);
		for (uint32_t i = 0; i < key_count; i++)
			write_bulk(reply, arguments[command_key_position(command, i)]);
	}
}

void answer_command(struct caller *caller, const struct bytes *arguments, uint32_t count, struct writer *reply)
{
	(void)caller;
	if (count == 1) {
		info(NULL, 0, reply);
	} else if (word_is(arguments[1], "count") && count == 2) {
		write_number(reply, command_count);
	} else if (word_is(arguments[1], "info")) {
		info(arguments + 2, count - 2, reply);
	} else if (word_is(arguments[1], "docs")) {
		docs(arguments + 2, count - 2, reply);
	} else if (word_is(arguments[1], "getkeys") && count > 3) {
		keys(arguments + 2, count - 2, reply);
	} else if (word_is(arguments[1], "getkeys")) {
		write_error(reply, "ERR wrong number of arguments for 'command|getkeys' command");
	} else if (word_is(arguments[1], "list") && count == 2) {
		write_array(reply, command_count);
		for (uint32_t i = 0; i < command_count; i++)
			write_text(reply, commands[i].name);
	} else {
		write_unknown_subcommand(reply, "COMMAND", arguments[1]);
	}
}
