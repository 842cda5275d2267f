/* server/redis/compat.c: see compat.h. */
#include "server/redis/compat.h"

#include <stdio.h>

#include "server/redis/commands.h"

static void print_upper(const char *name)
{
	for (; *name; name++)
		putchar(*name >= 'a' && *name <= 'z' ? *name - 'a' + 'A' : *name);
}

/* A bar ends a cell, also within back quotes. */
static void print_cell(const char *text)
{
	for (; *text; text++) {
		if (*text == '|')
			putchar('\\');
		putchar(*text);
	}
}

/* But for WATCH, which Redis refuses too. */
static bool is_refused_in_multi(const struct command *command)
{
	return (command->flags & COMMAND_NO_MULTI) && !(command->flags & COMMAND_UNQUEUED) && command->run != run_watch;
}

static void print_group(const char *group)
{
	printf("\n## %c%s\n\n| command | | differs from Redis |\n|---|---|---|\n", group[0] - 'a' + 'A', group + 1);
	for (uint32_t i = 0; i < command_count; i++) {
		const struct command *command = &commands[i];
		if (strcmp(command->group, group) != 0)
			continue;
		printf("| `");
		print_upper(command->name);
		printf("%s", command->syntax[0] ? " " : "");
		print_cell(command->syntax);
		printf("` | %s | %s", command->summary, command->difference ? command->difference : "");
		if (is_refused_in_multi(command))
			printf("%srefused inside `MULTI`", command->difference ? "; " : "");
		printf(" |\n");
	}
}

void compat_print(void)
{
	static const char *const groups[] = { "string", "generic", "transactions", "connection", "server", "domicile" };
	printf("# Redis commands\n\n"
	       "Made by `domiciled __compat` from the table that also drives the parser and COMMAND. What the port is, "
	       "and what its answers\n"
	       "promise: [redis.md](../guides/redis.md). %u commands, for values that are strings; any other is an "
	       "unknown "
	       "command.\n",
		command_count);
	for (size_t i = 0; i < sizeof(groups) / sizeof(groups[0]); i++)
		print_group(groups[i]);
}
