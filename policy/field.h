/* The table of policy fields. A row says how one member of struct policy is written in a file, validated, stored,
 * compared, protected and shown. The rows are in field_table.c, and the operations on each type in field.c.
 *
 * Released formats fix how the older fields are encoded, hashed and ordered, so some users of the table name those
 * themselves. Every user finds a new field through its row. Pure. */
#ifndef DOMICILE_POLICY_FIELD_H
#define DOMICILE_POLICY_FIELD_H

#include "base/struct_member.h"
#include "policy/rules.h"

enum field_type {
	FIELD_TYPE_PLACES,   /* struct selectors */
	FIELD_TYPE_BOOLEAN,  /* bool */
	FIELD_TYPE_NUMBER,   /* An unsigned integer. */
	FIELD_TYPE_DURATION, /* An unsigned integer that counts `unit_us`. */
	FIELD_TYPE_WORD,     /* An unsigned integer that `word` names. */
};

/* A field that came after the first release. It is stored only if it is set, so by default its member is zero. */
struct field_extension {
	uint8_t level;	     /* The feature level that can decode it; 0 if the field is not an extension. */
	uint8_t flag;	     /* Its bit in the encoding. Flags are assigned in order, and never change. */
	const char *written; /* For the refusal below that level: what the policy sets, if that is not `name`. */
	const char *undo;    /* For the same refusal: what to do, if that is not "remove the key". */
	bool own_refusal;    /* Meta refuses the field elsewhere. */
	bool not_signed;     /* The signed rules leave it out. */
};
enum {
	FIELD_FLAGS_MAX = 8,
	FIELD_FLAG_LATER = 3, /* The first flag that is not part of the level 2 encoding. */
	FIELD_FLAG_RETAIN = 5,
};

struct field_spec {
	const char *name;    /* Its key in a file. */
	const char *part_of; /* If set, it has no key and no help, but is written as part of this field. */
	uint32_t given;	     /* Its bit of enum policy_field, or 0. Needed if policy_complete() gives it a default. */
	struct {
		const char *values, *standard, *meaning, *example;
	} help; /* For `domctl policy explain`. */

	enum field_type type;
	struct struct_member member;
	uint64_t min, max; /* The range of the member. A list of places has only a minimum length. */
	bool optional;	   /* 0 is valid too, and means `standard`. Implied for an extension. */
	uint64_t standard; /* The value at which the field does not count as set. */
	uint64_t unit_us;
	const char *(*word)(unsigned value);
	struct {
		const char *syntax_cure;	/* For a value that is not a duration. */
		const char *range, *range_cure; /* Complete "'x' is not ...", for one that is out of range. */
	} errors;				/* Of a duration in a file. */

	struct field_extension extension;

	/* Whether `a` is at least as strict as `b`. NULL if no value is stricter than another. */
	bool (*as_strict)(const struct field_spec *field, const struct policy *a, const struct policy *b);
	const char *loosened; /* If set, a nested binding must not loosen the field, and this ends the refusal. */
	struct {
		const char *kind, *text;
	} widening; /* If set, loosening the field needs the owners' approval, and is reported in these words. */

	const char *summary; /* If set, policy_describe() adds this and the value when the field is set. */
	const char *json;    /* If set, policy_item() adds a member of this name. */
	const char *column;  /* If set, the title of that member in `domctl policy list -o wide`. */

	/* A field with a structure of its own names its main member above, and replaces operations here. */
	bool (*valid)(const struct policy *policy);
	bool (*equal)(const struct policy *a, const struct policy *b);
	void (*codec)(struct codec codec, struct policy *policy);
	void (*write)(const struct policy *policy, struct text *text);
	void (*describe)(const struct policy *policy, struct text *text); /* Needs no `summary`. */
};

enum { POLICY_FIELDS_MAX = 32 };
/* In the order of `domctl policy explain`. */
extern const struct field_spec policy_fields[];
extern const size_t policy_field_count;

/* The extension with this flag. NULL after the last one. */
const struct field_spec *field_with_flag(unsigned flag);

const struct selectors *field_places(const struct field_spec *field, const struct policy *policy);
uint64_t field_number(const struct field_spec *field, const struct policy *policy); /* For the other types. */
bool field_is_set(const struct field_spec *field, const struct policy *policy);
bool field_is_valid(const struct field_spec *field, const struct policy *policy);
bool field_is_equal(const struct field_spec *field, const struct policy *a, const struct policy *b);

/* The value of an extension that is set. A boolean has no bytes. */
void field_codec(struct codec codec, const struct field_spec *field, struct policy *policy);
struct field_bytes {
	uint8_t data[1 + SELECTORS_MAX * (sizeof(uint32_t) + SELECTOR_TEXT_MAX)];
};
struct bytes field_encode(const struct field_spec *field, const struct policy *policy, struct field_bytes *buffer);

/* The value as in a file. */
void field_write(const struct field_spec *field, const struct policy *policy, struct text *text);
/* The field's part of policy_describe(), which may be empty. */
void field_describe(const struct field_spec *field, const struct policy *policy, struct text *text);

/* For `as_strict`. */
bool field_is_at_least(const struct field_spec *field, const struct policy *a, const struct policy *b);
bool field_is_at_most(const struct field_spec *field, const struct policy *a, const struct policy *b);

/* Whether a cluster at this feature level can store every field that the policy sets. If not, fills the flaw. */
bool policy_fits_level(const struct policy *policy, uint8_t level, struct flaw *flaw);

#endif
