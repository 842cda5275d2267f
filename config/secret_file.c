/* See secret_file.h. No error quotes the value, which may be the secret itself. */
#include "config/secret_file.h"

#include <string.h>

#include "config/sections.h"

#define SECRETS_DIR "secrets/"

/* `cluster prepare` creates missing files in secrets/. Requiring that prefix keeps it from writing anywhere else, and
 * from taking a pasted secret for a file name. */
bool secret_file_read(struct schema_reader *reader, const struct yaml_node *node, struct secret_file *file)
{
	const char *fix = "write secrets/NAME for a file in the prepared directory, or an absolute path";

	if (node->kind != YAML_SCALAR ||
		(node->text[0] != '/' && strncmp(node->text, SECRETS_DIR, strlen(SECRETS_DIR)) != 0))
		return schema_fault(reader, node, fix, "this is not the path of a secret's file");
	const char *name = strrchr(node->text, '/') + 1;

	if (name[0] == '\0' || (node->text[0] != '/' && (name != node->text + strlen(SECRETS_DIR) || name[0] == '.')))
		return schema_fault(
			reader, node, fix, "this path does not name a file, or not one directly in secrets/");
	file->line = node->line;
	file->column = node->column;
	return schema_text(reader, node, "a path", file->path, sizeof(file->path));
}
