/* The JSON file of an erasure receipt, as a verifier reads it. */
#ifndef DOMICILE_VIEW_RECEIPT_FILE_H
#define DOMICILE_VIEW_RECEIPT_FILE_H

#include <jansson.h>
#include <stdbool.h>

/* The receipt inside the envelope that `-o json` prints, or else the file itself. Borrowed. */
json_t *receipt_file_unwrap(json_t *file);
/* Whether the receipt says what its evidence renders to. Frees `rendered`, which may be NULL. It compares JSON values,
 * so reformatting the file or storing it in a database does not invalidate it. */
bool receipt_file_equals(const json_t *receipt, char *rendered);

#endif
