/* The table of node settings. A row says everything about one key of domiciled.yaml; its flag, environment variable,
 * help and manual page follow from it. The rows are in setting_table.c, and the readers of the common types in
 * setting.c. */
#ifndef DOMICILE_CONFIG_SETTING_H
#define DOMICILE_CONFIG_SETTING_H

#include "base/struct_member.h"
#include "config/schema.h"
#include "config/server.h"

enum { SETTINGS_MAX = 80 };

struct setting_reader {
	struct schema_reader schema;
	const struct setting *setting;
	struct server_config *config;
};
/* Stores the value in reader->config, or adds an error and returns false. It is called for the default and again for
 * each source that sets the key, so it must replace all of the previous value. */
typedef bool setting_read(struct setting_reader *reader, const struct yaml_node *node);

struct setting {
	const char *name;	   /* Dotted if it is nested. */
	const char *default_value; /* As in a file. "" leaves the member zero; NULL makes the setting required. */
	const char *help;	   /* One line. */
	const char *type;	   /* Shown in the help. Flags and variables give a "list" or "map" in YAML. */
	setting_read *read;
	struct struct_member member; /* Of struct server_config. Unset if `read` knows where the value goes. */

	const char *min, *max;	  /* The range of a number, size or duration, as in a file and in error messages. */
	bool or_auto, or_off;	  /* That word is accepted too, and stored as 0 or "". */
	const char *const *words; /* Ends with NULL. The position of the word is stored. */
	const char *expected;	  /* Completes "'x' is not ...", if the range does not say it well. */
	const char *cure;	  /* The suggested fix for a bad number, or for a required setting that is missing. */
};

/* In the order of the documentation. The keys of a section are adjacent. */
extern const struct setting setting_table[];
extern const size_t setting_count;

/* NULL if there is no such key. */
const struct setting *setting_find(const char *name);
bool setting_is_structured(const struct setting *setting); /* Whether it is a list or a map. */

/* Into an integer or bool. */
setting_read setting_read_number, setting_read_size, setting_read_duration, setting_read_word, setting_read_switch;
/* Into an array of char. */
setting_read setting_read_text, setting_read_directory, setting_read_file, setting_read_tls, setting_read_url;
setting_read setting_read_listen;

/* For the readers of single settings. */
char *setting_text(const struct setting_reader *reader); /* The member, which must be an array of char. */
bool setting_parse_address(
	struct schema_reader *schema, const struct yaml_node *node, bool port_zero, char out[ADDRESS_TEXT_MAX]);

#endif
