/* See server/daemon/process/help.h. */
#include "server/daemon/process/help.h"

#include <stdio.h>
#include <string.h>

#include "base/man.h"
#include "config/setting.h"

enum { TERM_SIZE = 128 };

static const char about[] = "run a Domicile storage node";
static const char usage[] = "domiciled [--config FILE] [--KEY VALUE]...",
		  usage_check[] = "domiciled --check-config FILE";
static const char exit_codes[] = "0 success, 1 other error, 2 invalid usage, 10 invalid configuration, 11 certificate "
				 "error, 16 the data directory is in use, incompatible or owned by another node";
static const struct {
	const char *flag, *what;
} own_flags[] = {
	{ "--config FILE", "read settings from a YAML or JSON file; DOMICILED_<KEY> variables override it, and flags "
			   "override both" },
	{ "--check-config FILE", "check the configuration and the files it names; exit 0 or 10" },
	{ "--syntax-only", "with --check-config: check only the settings, as for another machine" },
	{ "--listening-file FILE", "write the bound port to FILE once the node is listening (useful with port 0)" },
	{ "--accept-data-loss", "resume after a write quorum lost data; let diverged replicas be deleted" },
	{ "--list-metrics", "describe the metrics served at /metrics, as Markdown" },
	{ "--version", "print the version" },
	{ "--help", "print this help" },
};
enum { OWN_FLAGS = sizeof(own_flags) / sizeof(own_flags[0]) };

static void key_describe(const struct setting *key, char *out, size_t size)
{
	const char *value = key->default_value;
	snprintf(out, size, "%s%s%s", key->help,
		!value	   ? "; required"
		: value[0] ? "; default "
			   : "",
		value ? value : "");
}

void help_print(void)
{
	char text[TERM_SIZE * 2];
	printf("domiciled %s: %s\n\nusage: %s\n       %s\n\n", DOMICILE_VERSION, about, usage, usage_check);
	for (uint32_t i = 0; i < OWN_FLAGS; i++)
		printf("  %-22s %s\n", own_flags[i].flag, own_flags[i].what);
	printf("\nkeys:\n");
	for (size_t i = 0; i < setting_count; i++) {
		key_describe(&setting_table[i], text, sizeof(text));
		printf("  --%-20s %-10s %s\n", setting_table[i].name, setting_table[i].type, text);
	}
	printf("\nexit codes: %s\n", exit_codes);
}

/* dashes: as flags. */
static void list_keys(const char *dashes)
{
	char term[TERM_SIZE], text[TERM_SIZE * 2];
	for (size_t i = 0; i < setting_count; i++) {
		snprintf(term, sizeof(term), "%s%s %s", dashes, setting_table[i].name, setting_table[i].type);
		key_describe(&setting_table[i], text, sizeof(text));
		man_item(stdout, term, text);
	}
}

static void page_of_program(void)
{
	man_begin(stdout, "domiciled.8", about);
	man_section(stdout, "SYNOPSIS");
	man_literal(stdout, usage);
	man_literal(stdout, usage_check);
	man_section(stdout, "DESCRIPTION");
	for (uint32_t i = 0; i < OWN_FLAGS; i++)
		man_item(stdout, own_flags[i].flag, own_flags[i].what);
	man_text(stdout, "Every key of `domiciled.yaml`(5) is also a flag:");
	list_keys("--");
	man_section(stdout, "SIGNALS");
	man_item(
		stdout, "SIGTERM, SIGINT", "transfer leadership and shut down; a second signal shuts down immediately");
	man_item(stdout, "SIGHUP", "reload the certificates and certificate revocation lists");
	man_section(stdout, "EXIT STATUS");
	man_text(stdout, exit_codes);
	man_section(stdout, "SEE ALSO");
	man_text(stdout, "`domiciled.yaml`(5), `domctl`(1)");
}

static void page_of_configuration(void)
{
	man_begin(stdout, "domiciled.yaml.5", "configuration file of a Domicile node");
	man_section(stdout, "DESCRIPTION");
	man_text(stdout, "The file is YAML or JSON. A dot in a key denotes nesting: `log.level` is `level` in the map "
			 "`log`. Each key also has a flag and an environment variable, such as `--log.level` and "
			 "`DOMICILED_LOG_LEVEL`.");
	list_keys("");
	man_section(stdout, "FILES");
	man_item(stdout, "/etc/domicile/domiciled.yaml", "the configuration file that the systemd service reads");
	man_section(stdout, "EXAMPLES");
	man_literal(stdout, "cluster: acme\n"
			    "place: eu/ie/eu-west-1/a/n1\n"
			    "advertise: { default: n1.example.net:7470 }\n"
			    "join: [n2.example.net:7470]\n");
	man_section(stdout, "SEE ALSO");
	man_text(stdout, "`domiciled`(8), `domctl`(1)");
}

int help_man(const char *page)
{
	if (!page)
		puts("domiciled.8\ndomiciled.yaml.5");
	else if (strcmp(page, "domiciled.8") == 0)
		page_of_program();
	else if (strcmp(page, "domiciled.yaml.5") == 0)
		page_of_configuration();
	return 0;
}
