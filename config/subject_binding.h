/* Reads a subject binding of a policy file. Internal to config/.
 *
 *   "cust/": { subject: segment, among: [de, br, us], default: de, directory: NAME } */
#ifndef DOMICILE_CONFIG_SUBJECT_BINDING_H
#define DOMICILE_CONFIG_SUBJECT_BINDING_H

#include "config/policy_file.h"
#include "config/schema.h"

/* Whether this entry of `bindings` has a key that only a subject binding has. */
bool subject_binding_present(const struct yaml_node *entry);
/* Fills in everything but the prefix. Allocates binding->among. */
bool subject_binding_read(struct schema_reader *reader, const struct yaml_node *entry, struct binding_text *binding);
/* Refuses the file's bindings that lie inside one of its subject bindings. */
bool subject_bindings_check_nesting(struct schema_reader *reader, const struct policy_file *file);

#endif
