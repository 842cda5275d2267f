/* Writes values into generated configuration files so that they read back unchanged. */
#ifndef DOMICILE_CONFIG_YAML_WRITE_H
#define DOMICILE_CONFIG_YAML_WRITE_H

#include <stdio.h>

struct yaml_node;

/* Writes UTF-8 text as a scalar that is valid in block and flow context, quoted if necessary. */
void yaml_write_text(FILE *out, const char *text);

/* Writes a parsed value on one line, in flow style. */
void yaml_write_node(FILE *out, const struct yaml_node *node);

#endif
