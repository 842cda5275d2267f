/* server/redis/writer.h: answers in RESP2 or RESP3. A writer grows by itself; its first bytes lie within it, since most
 * answers are a few bytes and wait for the answers before them. Memory that cannot be had is remembered (`failed`), and
 * whoever sends the answer asks once.
 *
 * Texts of errors and states are constants or words that were checked: they hold no line end, and no byte of a key. */
#ifndef DOMICILE_SERVER_REDIS_WRITER_H
#define DOMICILE_SERVER_REDIS_WRITER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/bytes.h"

enum { WRITER_SMALL = 48, RESP2 = 2, RESP3 = 3 };

struct writer {
	uint8_t *data; /* NULL: `small` */
	size_t size, capacity;
	uint8_t protocol;
	bool failed;
	uint8_t small[WRITER_SMALL];
};

void writer_init(struct writer *writer, uint8_t protocol);
void writer_free(struct writer *writer);	      /* and it is as after init */
void writer_clear(struct writer *writer);	      /* keeps its memory */
void writer_skip(struct writer *writer, size_t size); /* leaves out what it begins with, and gives back its memory */
struct bytes writer_bytes(const struct writer *writer);

void write_raw(struct writer *writer, struct bytes bytes); /* what another writer made */
void write_state(struct writer *writer, const char *text); /* +OK */
void write_error(struct writer *writer, const char *text); /* with its code first: "ERR syntax error" */
/* With a word that the client sent, if it looks like one: what is sent by mistake may be a key, and is left out. */
void write_error_about(struct writer *writer, const char *before, struct bytes word, const char *after);
void write_number(struct writer *writer, int64_t value);
void write_bulk(struct writer *writer, struct bytes bytes);
void write_text(struct writer *writer, const char *text);      /* as a bulk */
void write_verbatim(struct writer *writer, struct bytes text); /* text for people; RESP2: a bulk */
void write_null(struct writer *writer);
void write_null_array(struct writer *writer);
void write_array(struct writer *writer, size_t count);
void write_map(struct writer *writer, size_t pairs); /* RESP2: an array of twice as many */
void write_set(struct writer *writer, size_t count);

#endif
