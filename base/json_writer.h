/* Writes JSON into a struct text, with the commas, quotes and escapes. The output is ASCII by default. It serves the
 *node and the client library, which need no tree and must not link a JSON library. Not pure; one thread per writer.
 *
 * A value has a name inside an object, and NULL for a name anywhere else:
 *
 *	struct json_writer json = { .text = &text };
 *
 *	json_begin_object(&json, NULL);
 *	json_write_id(&json, "shard", shard);
 *	json_begin_array(&json, "terms");
 *	json_write_u64(&json, NULL, term);
 *	json_end(&json);
 *	json_end(&json);
 */
#ifndef DOMICILE_BASE_JSON_WRITER_H
#define DOMICILE_BASE_JSON_WRITER_H

#include "base/text.h"

/* How strings are escaped. Released documents differ in this. Control characters always become \u00NN. */
enum json_escapes {
	JSON_ESCAPES_SHORT,   /* \" and \\. Bytes above 127 become '?', because they need not be UTF-8. */
	JSON_ESCAPES_NUMERIC, /* The same, but \u0022 and \u005c. */
	JSON_ESCAPES_BYTES,   /* \u00NN for these two and for all bytes above 126, so that no byte is lost. */
	JSON_ESCAPES_UTF8,    /* \u0022 and \u005c. Bytes above 127 stay, so the caller must know them to be UTF-8. */
};

struct json_writer {
	struct text *text; /* What does not fit is cut, unless it grows. */
	bool grows;	   /* The text starts zeroed and grows on the heap. The caller frees text->data. */
	bool indented;	   /* One line for each member of the outermost object, and for each item of its arrays. */
	enum json_escapes escapes;

	/* The rest starts as zero. */
	bool out_of_memory; /* The text could not grow, and is incomplete. */
	bool has_items;	    /* The innermost open object or array has a value. */
	uint32_t depth;	    /* Open objects and arrays: at most 32. */
	uint32_t arrays;    /* A bit for each of them, set for an array. Bit 0 is the innermost. */
};

void json_begin_object(struct json_writer *json, const char *name);
void json_begin_array(struct json_writer *json, const char *name);
void json_end(struct json_writer *json); /* Of the innermost object or array. */

void json_write_null(struct json_writer *json, const char *name);
void json_write_bool(struct json_writer *json, const char *name, bool value);
void json_write_u64(struct json_writer *json, const char *name, uint64_t value);
void json_write_i64(struct json_writer *json, const char *name, int64_t value);
/* Decimal digits in a string, because many parsers round numbers above 2^53. */
void json_write_id(struct json_writer *json, const char *name, uint64_t value);

/* These write a string. */
void json_write_string(struct json_writer *json, const char *name, const char *value); /* null for NULL. */
void json_write_bytes(struct json_writer *json, const char *name, struct bytes value);
void json_write_hex(struct json_writer *json, const char *name, struct bytes value);
void json_write_base64(struct json_writer *json, const char *name, struct bytes value);

#endif
