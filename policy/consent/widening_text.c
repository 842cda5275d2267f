/* Describes widenings for people and for JSON output. See widening.h. */
#include <string.h>

#include "policy/consent/widening.h"
#include "policy/field.h"

static const struct {
	const char *name, *before, *after;
} kinds[] = {
	[WIDENS_STORE] = { "store", "may be stored in ", "" },
	[WIDENS_READ] = { "read", "may be read from ", "" },
	[WIDENS_RELAY] = { "relay", "may pass through gateways in ", "" },
	[WIDENS_AUTHORITY] = { "authority", "trusts a new CA for region ", "" },
	[WIDENS_BACKUP] = { "backup", "may be backed up to target ", "" },
	[WIDENS_OWNER] = { "owner", "is no longer owned by ", "" },
	[WIDENS_UNBOUND] = { "unbound", "is left without a binding", ", which any policy could then take" },
	[WIDENS_FIELD] = { NULL, NULL, "" }, /* The field's row has its words. */
	[WIDENS_ENCRYPTION] = { "encryption", "may be stored unencrypted in ", "" },
};

const char *widening_kind_name(const struct widening *widening)
{
	return widening->kind == WIDENS_FIELD ? widening->field->widening.kind : kinds[widening->kind].name;
}

/* The proposer chooses the prefix, so it must not be able to put control characters on an approver's terminal. */
static void describe_prefix(const struct map_binding *binding, struct text *text)
{
	static const char digits[] = "0123456789abcdef";

	text_add(text, ", prefix \"");
	for (unsigned i = 0; i < binding->prefix_size; i++) {
		const uint8_t byte = binding->prefix[i];
		const char plain[] = { (char)byte, '\0' },
			   escaped[] = { '\\', 'x', digits[byte >> 4], digits[byte & 15], '\0' };

		text_add(text, byte >= ' ' && byte <= '~' && byte != '"' && byte != '\\' ? plain : escaped);
	}
	text_add(text, "\"");
}

void widening_describe(const struct widening *widening, struct text *text)
{
	text_add(text, widening->policy->name);
	if (widening->binding != NULL && widening->binding->exact) {
		text_add(text, ", if it holds the key with hash ");
		text_add_hex64(text, widening->binding->hash.high);
		text_add_hex64(text, widening->binding->hash.low);
	} else if (widening->binding != NULL) {
		describe_prefix(widening->binding, text);
	}
	text_add(text, ": ");
	text_add(text, widening->kind == WIDENS_FIELD ? widening->field->widening.text : kinds[widening->kind].before);
	text_add(text, widening->where);
	text_add(text, kinds[widening->kind].after);
	if (widening->via != NULL && strcmp(widening->via->name, widening->policy->name) != 0) {
		text_add(text, ", under policy ");
		text_add(text, widening->via->name);
	}
}
