/* view/json.h: small things to build and read JSON with. What cannot be text (no UTF-8) and what finds no memory is
 * null: a page about a node never stops the node. */
#ifndef DOMICILE_VIEW_JSON_H
#define DOMICILE_VIEW_JSON_H

#include <stddef.h>
#include <stdint.h>

#include <jansson.h>

/* {"kind":...,"v":1,"cluster":...,"as_of":...,"items":[...]}, as every answer is. Takes items over; cluster NULL or "":
 * null. */
json_t *json_envelope(const char *kind, const char *cluster, json_t *items);

json_t *json_id(uint64_t id); /* as text: ids exceed 2^53 */
json_t *json_bytes_base64(const void *data, size_t size);
json_t *json_time_us(uint64_t wall_us);			   /* "2026-11-24T11:00:54.123456Z"; null for 0 */
json_t *json_size_text(uint64_t bytes);			   /* "1.5 MiB" */
void set(json_t *object, const char *name, json_t *value); /* takes the value over */

const json_t *field_of(const json_t *item, const char *path);	/* "a.b" reaches into objects; NULL: not there */
const char *field_text(const json_t *object, const char *name); /* "" when it is no text */
uint64_t field_u64(const json_t *object, const char *name);	/* of a number or of digits; 0 otherwise */

#endif
