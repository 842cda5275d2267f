/* tools/man.c: domctl's manual pages, git's way: domctl(1) and one page a noun, domctl-policy(1). */
#include "base/man.h"

#include <string.h>

#include "base/text.h"
#include "tools/cli/errors.h"
#include "tools/cli/help.h"

enum { LINE_SIZE = 256 };

static void list_flags(const struct flag *const *flags)
{
	char term[LINE_SIZE];

	for (size_t i = 0; flags != NULL && flags[i] != NULL; i++) {
		flag_usage(flags[i], term, sizeof(term));
		man_item(stdout, term, flags[i]->help);
	}
}

static void page_of_noun(const char *noun)
{
	char page[LINE_SIZE], usage[LINE_SIZE], synopsis[LINE_SIZE * 32];
	struct text lines;

	snprintf(page, sizeof(page), "domctl-%s.1", noun);
	man_begin(stdout, page, noun_summary(noun));
	man_section(stdout, "SYNOPSIS");
	text_init(&lines, synopsis, sizeof(synopsis));
	for (size_t i = 0; i < command_total(); i++) {
		if (strcmp(command_at(i)->noun, noun) == 0) {
			command_usage(command_at(i), usage, sizeof(usage));
			text_add(&lines, usage);
			text_add(&lines, "\n");
		}
	}
	man_literal(stdout, synopsis);
	man_section(stdout, "DESCRIPTION");
	for (size_t i = 0; i < command_total(); i++) {
		const struct command *command = command_at(i);

		if (strcmp(command->noun, noun) != 0)
			continue;
		command_usage(command, usage, sizeof(usage));
		man_part(stdout, usage);
		man_text(stdout, command->summary);
		if (command->detail != NULL)
			man_text(stdout, command->detail);
		list_flags(command->flags);
		man_text(stdout, "Example:");
		man_literal(stdout, command->example);
	}
	man_section(stdout, "SEE ALSO");
	man_text(stdout, "`domctl`(1) describes the global flags, exit codes and output formats.");
}

static void page_of_all(void)
{
	char term[LINE_SIZE];

	man_begin(stdout, "domctl.1", "manage a Domicile cluster, its keys and its policies");
	man_section(stdout, "SYNOPSIS");
	man_literal(stdout, help_usage);
	man_section(stdout, "DESCRIPTION");
	man_text(stdout, help_grammar);
	for (size_t i = 0; i < command_total(); i++) {
		if (command_at(i)->hidden || (i > 0 && strcmp(command_at(i)->noun, command_at(i - 1)->noun) == 0))
			continue;
		snprintf(term, sizeof(term), "domctl-%s(1)", command_at(i)->noun);
		man_item(stdout, term, noun_summary(command_at(i)->noun));
	}
	man_section(stdout, "GLOBAL FLAGS");
	list_flags(global_flags);
	man_section(stdout, "OUTPUT");
	man_literal(stdout, help_topic_text("formats"));
	man_section(stdout, "EXIT STATUS");
	man_literal(stdout, help_topic_text("exit-codes"));
	man_section(stdout, "SEE ALSO");
	man_text(stdout, "`domiciled`(8), `domiciled.yaml`(5), `dombench`(1)");
}

int run_man(const struct invocation *invocation)
{
	const char *page = invocation->argument_count == 0 ? NULL : invocation->arguments[0];
	char name[LINE_SIZE];

	if (page == NULL)
		puts("domctl.1");
	else if (strcmp(page, "domctl.1") == 0)
		page_of_all();
	for (size_t i = 0; i < command_total(); i++) {
		if (command_at(i)->hidden || (i > 0 && strcmp(command_at(i)->noun, command_at(i - 1)->noun) == 0))
			continue;
		snprintf(name, sizeof(name), "domctl-%s.1", command_at(i)->noun);
		if (page == NULL)
			puts(name);
		else if (strcmp(page, name) == 0)
			page_of_noun(command_at(i)->noun);
	}
	return EXIT_OK;
}
