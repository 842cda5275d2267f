/* Repairs PEM text as other tools and editors leave it. OpenSSL needs each BEGIN and END marker on a line of its own,
 * which `cat` does not give when a file lacks its final newline or starts with a byte order mark. Every PEM file that a
 * user supplies is read through here. Any thread. */
#ifndef DOMICILE_BASE_PEM_TEXT_H
#define DOMICILE_BASE_PEM_TEXT_H

#include "base/buffer.h"

enum { PEM_SIZE_LIMIT = 16 << 20 }; /* Bytes. */

/* The text with a line break after each END marker, with CR line ends as LF, without byte order marks, and as ASCII if
 * it was UTF-16. A block that is commented out stays so. NULL: out of memory. */
struct buffer *pem_normalize(struct bytes text) MUST;
/* The normalized contents of a file. NULL: see errno, which is EFBIG above PEM_SIZE_LIMIT. */
struct buffer *pem_read_file(const char *path) MUST;
void pem_free(struct buffer *buffer); /* Wipes it first, since it may hold a key. NULL is fine. */

#endif
