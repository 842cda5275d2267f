/* The cursor of a scan, subject list or export, and its text form. Pure. See docs/internals/requests.md. */
#ifndef DOMICILE_CLIENT_CURSOR_H
#define DOMICILE_CLIENT_CURSOR_H

#include "base/pack.h"
#include "wire/message.h"

enum {
	CURSOR_RESUMES_MAX = 32,
	CURSOR_SIZE_MAX = 9 << 10, /* Encoded bytes. The text has twice as many, and must fit an HTTP request's head. */
};

struct cursor_resume {
	uint64_t policy;
	struct bytes key; /* Returned by that policy, so it may be sent there. Not beyond the cursor's `last`. */
};

/* All bytes are borrowed. */
struct cursor {
	struct bytes last; /* The last key that the caller has received. */
	uint8_t resume_count;
	struct cursor_resume resumes[CURSOR_RESUMES_MAX];
	uint64_t snapshot, node; /* An export's snapshot, and the node that holds it; otherwise 0. */
	struct bytes manifest;	 /* Of the large value of `last`, while an export has chunks of it left. */
	uint32_t chunk;		 /* The index of the next one. */
	uint64_t digest;	 /* Of those before it. */
};

/* Does nothing if the cursor is full. The next page then costs more and is no less correct. */
void cursor_add_resume(struct cursor *cursor, uint64_t policy, struct bytes key);
struct bytes cursor_resume_key(const struct cursor *cursor, uint64_t policy); /* Empty if there is none. */

void cursor_encode(const struct cursor *cursor, struct packer *packer);
void cursor_decode(struct unpacker *unpacker, struct cursor *cursor);
/* `query` is a hash of what is listed. The caller frees the text. NULL: no memory. */
char *cursor_to_text(const struct cursor *cursor, uint64_t query) MUST;
/* The cursor borrows from `memory`, which has room for text.size / 2 bytes. False: damaged, or of another query. */
bool cursor_parse(struct bytes text, uint64_t query, uint8_t *memory, struct cursor *cursor) MUST;

#endif
