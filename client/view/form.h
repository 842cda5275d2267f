/* view/form.h: keys and values as people and scripts read them. They are bytes; printable text is only one form. */
#ifndef DOMICILE_VIEW_FORM_H
#define DOMICILE_VIEW_FORM_H

#include <jansson.h>

#include "base/bytes.h"

/* FORM_TERMINAL is FORM_ESCAPE with visible UTF-8 left as text; both decode in the same way. */
enum form { FORM_ESCAPE, FORM_UTF8, FORM_HEX, FORM_BASE64, FORM_RAW, FORM_TERMINAL };
char *form_encode(enum form form, struct bytes bytes); /* for the caller to free; utf8 falls back to escape;
							  NULL: no memory */
/* The size of the multi-byte character that begins the text, which must not be empty. 0 if it is invalid, a control,
 * or hides or reorders text. */
size_t form_visible_size(struct bytes text);
/* Whether it is UTF-8 without controls, and without characters that hide or reorder text. */
bool form_is_visible(struct bytes bytes);
/* {"key":..., "key_b64":...} into the object: text in the form, and always base64. */
void set_bytes(json_t *object, const char *name, enum form form, struct bytes bytes);

#endif
