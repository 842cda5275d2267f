/* See yaml_write.h. */
#include "config/yaml_write.h"

#include <string.h>
#include <strings.h>

#include "config/yaml.h"

void yaml_write_text(FILE *out, const char *text)
{
	static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/_.-";

	if (strcspn(text, ".-") > 0 && text[strspn(text, plain)] == '\0' && strcasecmp(text, "null") != 0) {
		fputs(text, out);
		return;
	}
	fputc('"', out);
	for (const unsigned char *c = (const unsigned char *)text; *c != '\0'; c++) {
		if (*c == '"' || *c == '\\')
			fprintf(out, "\\%c", *c);
		else if (*c < ' ' || *c == 0x7f)
			fprintf(out, "\\x%02x", *c);
		else
			fputc(*c, out);
	}
	fputc('"', out);
}

/* The parser's YAML_DEPTH_MAX bounds the recursion. */
void yaml_write_node(FILE *out, const struct yaml_node *node)
{
	if (node->kind == YAML_SCALAR) {
		yaml_write_text(out, node->text);
		return;
	}
	fputc(node->kind == YAML_MAP ? '{' : '[', out);
	for (const struct yaml_node *item = node->first; item != NULL; item = item->next) {
		if (node->kind == YAML_MAP) {
			yaml_write_text(out, item->key->text);
			fputs(": ", out);
		}
		yaml_write_node(out, item);
		if (item->next != NULL)
			fputs(", ", out);
	}
	fputc(node->kind == YAML_MAP ? '}' : ']', out);
}
