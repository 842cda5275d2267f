/* An access table that can be edited, on the heap. For domctl, which aborts when memory runs out. */
#ifndef DOMICILE_CONFIG_ACCESS_DRAFT_H
#define DOMICILE_CONFIG_ACCESS_DRAFT_H

#include "base/buffer.h"
#include "policy/map/access_table.h"

struct draft_grant {
	uint8_t rights; /* 0: revoked. */
	uint16_t size;
	uint8_t prefix[ACCESS_PREFIX_MAX];
};

struct draft_principal {
	char name[PRINCIPAL_TEXT_MAX];
	uint8_t roles;
	uint32_t rate, burst;
	struct bytes credential;    /* Borrowed until the draft is encoded. */
	struct draft_grant *grants; /* Sorted by prefix. */
	uint32_t grant_count;
};

/* A zeroed draft is empty. */
struct access_draft {
	struct access_settings settings;
	struct draft_principal *principals; /* Sorted by name. */
	uint32_t count;
};

/* Borrows the table's credentials. */
struct access_draft access_draft_of(const struct access_table *table);
void access_draft_free(struct access_draft *draft);

/* Returned pointers are valid until the next addition. The `add` functions return an existing item if there is one. */
struct draft_principal *access_draft_find(const struct access_draft *draft, const char *name);
struct draft_principal *access_draft_add(struct access_draft *draft, const char *name);
struct draft_grant *draft_grant_find(const struct draft_principal *principal, struct bytes prefix);
struct draft_grant *draft_grant_add(struct draft_principal *principal, struct bytes prefix);

/* The records, without revoked grants and empty principals. */
struct buffer *access_draft_encode(const struct access_draft *draft);

#endif
