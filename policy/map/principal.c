/* See policy/map/principal.h. */
#include "policy/map/principal.h"

#include <assert.h>

#include "base/operator_name.h"

enum { LABEL_SIZE_MAX = 63 };

const char *const access_right_names[ACCESS_RIGHT_COUNT + 1] = { "read", "write", "home", "erase", "hold", "list" };
const char *const access_role_names[ACCESS_ROLE_COUNT + 1] = { "admin", "operator", "auditor" };

static const char *const kind_prefixes[] = {
	[PRINCIPAL_CLIENT] = "client:",
	[PRINCIPAL_ADMIN] = "admin:",
	[PRINCIPAL_REDIS] = "redis:",
	[PRINCIPAL_TOKEN] = "token:",
};

static struct bytes bytes_after(struct bytes bytes, size_t offset)
{
	assert(offset <= bytes.size);
	return bytes_of((const char *)bytes.data + offset, bytes.size - offset);
}

/* One label of a certificate's DNS name. */
static bool is_label(struct bytes label)
{
	const char *text = label.data;

	for (size_t i = 0; i < label.size; i++) {
		if ((text[i] < 'a' || text[i] > 'z') && (text[i] < '0' || text[i] > '9') && text[i] != '-')
			return false;
	}
	return label.size > 0 && label.size <= LABEL_SIZE_MAX;
}

static bool is_user_name(struct bytes name)
{
	const uint8_t *text = name.data;

	for (size_t i = 0; i < name.size; i++) {
		if (text[i] <= ' ' || text[i] > '~')
			return false;
	}
	return name.size > 0 && name.size <= LABEL_SIZE_MAX;
}

static const char *name_flaw(enum principal_kind kind, struct bytes name)
{
	if (kind == PRINCIPAL_REDIS || kind == PRINCIPAL_TOKEN)
		return is_user_name(name) ? NULL : "a name has 1 to 63 printable ASCII characters and no space";
	const char *at = kind == PRINCIPAL_CLIENT && name.size > 0 ? memchr(name.data, '@', name.size) : NULL;
	const size_t size = at != NULL ? (size_t)(at - (const char *)name.data) : name.size;
	const struct bytes suffix = bytes_text(OPERATOR_SUFFIX);
	const bool is_operator = kind == PRINCIPAL_CLIENT && size > suffix.size &&
				 bytes_starts_with(bytes_after(name, size - suffix.size), suffix);

	if (size > LABEL_SIZE_MAX || !is_label(bytes_of(name.data, is_operator ? size - suffix.size : size)))
		return "a certificate's name has 1 to 63 lower-case letters, digits and dashes, as in client:app1";
	if (at != NULL && !is_label(bytes_after(name, size + 1)))
		return "@ must be followed by a region's short name, as in client:app1@eu-west-1";
	return NULL;
}

enum principal_kind principal_kind_of(struct bytes name, const char **why)
{
	const char *flaw = "a principal is client:NAME@REGION, client:NAME, admin:NAME, redis:NAME, token:NAME or node";

	if (bytes_equal(name, bytes_text(PRINCIPAL_NODE_NAME)))
		return PRINCIPAL_NODE;
	for (enum principal_kind kind = PRINCIPAL_CLIENT; kind <= PRINCIPAL_TOKEN; kind++) {
		const struct bytes prefix = bytes_text(kind_prefixes[kind]);

		if (!bytes_starts_with(name, prefix))
			continue;
		flaw = name_flaw(kind, bytes_after(name, prefix.size));
		if (flaw == NULL)
			return kind;
	}
	if (why != NULL)
		*why = flaw;
	return PRINCIPAL_INVALID;
}

struct bytes principal_region(struct bytes name)
{
	const bool client = bytes_starts_with(name, bytes_text(kind_prefixes[PRINCIPAL_CLIENT]));
	const char *at = client ? memchr(name.data, '@', name.size) : NULL;

	return at != NULL ? bytes_after(name, (size_t)(at - (const char *)name.data) + 1) : bytes_of(NULL, 0);
}

bool principal_matches(struct bytes record, struct bytes caller)
{
	const struct bytes region = principal_region(caller);

	return bytes_equal(record, caller) ||
	       (region.size > 0 && bytes_equal(record, bytes_of(caller.data, caller.size - region.size - 1)));
}

bool principal_parse(const char *text, enum principal_kind kind, char name[PRINCIPAL_TEXT_MAX], const char **why)
{
	const bool bare = memchr(text, ':', strlen(text)) == NULL && strcmp(text, PRINCIPAL_NODE_NAME) != 0;
	struct text out;

	assert(kind == PRINCIPAL_CLIENT || kind == PRINCIPAL_ADMIN);
	text_init(&out, name, PRINCIPAL_TEXT_MAX);
	if (bare)
		text_add(&out, kind_prefixes[memchr(text, '@', strlen(text)) != NULL ? PRINCIPAL_CLIENT : kind]);
	text_add(&out, text); /* A truncated name is longer than any valid one. */
	return principal_kind_of(bytes_text(name), why) != PRINCIPAL_INVALID;
}

const char *principal_flaw(struct bytes name, uint8_t roles, bool has_grants)
{
	const char *why = NULL;
	const enum principal_kind kind = principal_kind_of(name, &why);

	if (kind == PRINCIPAL_INVALID)
		return why;
	if (kind == PRINCIPAL_ADMIN && has_grants)
		return "an admin certificate has no place and cannot access keys; grant rights to a client certificate";
	if ((roles & ACCESS_ROLE_ADMIN) != 0 && kind != PRINCIPAL_ADMIN)
		return "the admin role is for admin certificates, written admin:NAME";
	if ((roles & ACCESS_ROLE_AUDITOR) != 0 && kind != PRINCIPAL_ADMIN && kind != PRINCIPAL_TOKEN)
		return "the auditor role is for admin certificates and tokens, written admin:NAME or token:NAME";
	if ((roles & ACCESS_ROLE_OPERATOR) != 0)
		return "the operator role cannot be assigned; it comes with an operator certificate from the region's "
		       "CA";
	return NULL;
}

uint8_t access_flag_of(const char *const names[], struct bytes word)
{
	for (unsigned bit = 0; names[bit] != NULL; bit++) {
		if (bytes_equal(word, bytes_text(names[bit])))
			return (uint8_t)(1U << bit);
	}
	return 0;
}

uint8_t access_flags_parse(const char *const names[], const char *list)
{
	for (uint8_t flags = 0;; list++) {
		size_t size = 0;

		while (*list == ' ')
			list++;
		while (list[size] != '\0' && list[size] != ',')
			size++;
		const uint8_t flag = access_flag_of(names, bytes_of(list, size));
		if (flag == 0)
			return 0;
		flags |= flag;
		list += size;
		if (*list == '\0')
			return flags;
	}
}

void access_flags_describe(const char *const names[], uint8_t flags, struct text *text)
{
	const char *separator = "";

	for (unsigned bit = 0; names[bit] != NULL; bit++) {
		if ((flags & (1U << bit)) == 0)
			continue;
		text_add(text, separator);
		text_add(text, names[bit]);
		separator = ",";
	}
}
