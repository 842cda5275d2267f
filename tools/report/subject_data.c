/* See subject_data.h. */
#include "tools/report/subject_data.h"

#include <stdlib.h>
#include <string.h>

#include "base/time_units.h"
#include "client/erasure/state.h"
#include "client/scan/listing.h"
#include "client/subject/subject.h"
#include "client/view/form.h"
#include "client/view/subjects.h"
#include "tools/cli/errors.h"
#include "tools/cli/subject_home.h"

enum { VALUES_BYTES_MAX = 32 << 20 }; /* Of all values together, since the report is built in memory. */

struct reader {
	struct session session;
	struct report *report;
	struct erase_state *erasure;
	dom_bytes name;
	bool with_values;
	uint32_t retain_s; /* Of the subject's home. */
	uint64_t value_bytes, values_omitted;
	uint64_t large_left; /* Bytes of a large value whose pieces are still to come. */
	int code;
};

static struct bytes from_api(dom_bytes bytes)
{
	return bytes_of(bytes.data, bytes.size);
}

/* Waits for the call. If it has failed, either the report gets a gap about `part`, or reader->code is set. */
static bool succeeds(struct reader *reader, dom_call *call, const char *part)
{
	if (call == NULL)
		abort();
	const enum dom_status status = dom_call_wait(call);

	if (status == DOM_OK)
		return true;
	if (status == DOM_RESIDENCY_REFUSED)
		reader->code = fail(reader->session.invocation, "DOM-R002", "the report was not written",
			"use a client in an allowed region (--as-region)", "%s", dom_call_message(call));
	else if (reader->with_values)
		reader->code = fail(reader->session.invocation, error_code_of(status, false),
			"the report was not written",
			status == DOM_ACCESS_DENIED ? "pass --no-values, for which the right `list` is enough" : NULL,
			"%s", dom_call_message(call));
	else
		report_add_gap(reader->report, (struct report_gap){ "data", true, .detail = dom_call_message(call) },
			status == DOM_ACCESS_DENIED ? "The author of this report may not see the customer's %s."
						    : "The customer's %s could not be read.",
			part);
	return false;
}

static json_t *expiry_of(const dom_call *call, size_t row)
{
	return json_time_us((uint64_t)dom_call_expires_ms(call, row) * 1000);
}

static void add_key(struct reader *reader, const dom_call *page, size_t row, json_t *keys)
{
	const struct bytes value = from_api(dom_call_value(page, row));

	if (reader->large_left > 0) {
		reader->large_left -= value.size;
		return;
	}
	json_t *key = json_pack("{sn sn sn}", "size", "value", "value_b64");

	json_array_append_new(keys, key);
	set_bytes(key, "key", FORM_UTF8, from_api(dom_call_key(page, row)));
	set(key, "written_at", json_time_us((uint64_t)dom_call_written_us(page, row)));
	set(key, "expires_at", expiry_of(page, row));
	set(key, "retained_until",
		json_time_us(reader->retain_s != 0
				     ? (uint64_t)dom_call_written_us(page, row) + reader->retain_s * SECOND_US
				     : 0));
	reader->large_left = dom_call_is_large(page, row) ? dom_call_size(page, row) : 0;
	if (!reader->with_values)
		return;
	set(key, "size", json_integer((json_int_t)dom_call_size(page, row)));
	if (dom_call_is_large(page, row) || reader->value_bytes + value.size > VALUES_BYTES_MAX) {
		reader->values_omitted++;
		return;
	}
	const char *data = value.size > 0 ? value.data : "";

	reader->value_bytes += value.size;
	set(key, "value", memchr(data, 0, value.size) == NULL ? json_stringn(data, value.size) : NULL);
	set(key, "value_b64", json_bytes_base64(data, value.size));
}

static json_t *read_keys(struct reader *reader)
{
	const bool only_names = !reader->with_values && map_feature(reader->session.map, FEATURE_HOLDS);
	json_t *keys = json_array();
	dom_call *page = NULL;

	do {
		dom_call *previous = page;
		const dom_bytes cursor = previous != NULL ? dom_call_cursor(previous) : (dom_bytes){ 0 };

		page = only_names ? listing_export_names(reader->session.client, reader->name, cursor)
				  : dom_subject_export(reader->session.client, reader->name, cursor, NULL);
		dom_call_free(previous);
		if (!succeeds(reader, page, "data items")) {
			json_decref(keys);
			keys = NULL;
		}
		for (size_t row = 0; keys != NULL && row < dom_call_rows(page); row++)
			add_key(reader, page, row, keys);
	} while (keys != NULL && dom_call_more(page));
	dom_call_free(page);
	if (reader->values_omitted > 0)
		report_add_gap(reader->report,
			(struct report_gap){ "data", true, .detail = "`domctl subject export` writes all values" },
			"The content of %llu item%s is too large for this report, and must be exported separately.",
			(unsigned long long)reader->values_omitted, plural(reader->values_omitted));
	return keys;
}

static json_t *read_aliases(struct reader *reader)
{
	dom_call *call = dom_alias_list(reader->session.client, reader->name, NULL);
	json_t *aliases = succeeds(reader, call, "other names") ? json_array() : NULL;

	for (size_t row = 0; aliases != NULL && row < dom_call_rows(call); row++) {
		json_t *alias = json_object();

		set_bytes(alias, "alias", FORM_UTF8, from_api(dom_call_key(call, row)));
		set(alias, "expires_at", expiry_of(call, row));
		json_array_append_new(aliases, alias);
	}
	dom_call_free(call);
	return aliases;
}

/* Sets the members `holds` and `deferred_erasures`, which the library gives as JSON. */
static void read_holds(struct reader *reader, bool has_home, json_t *document)
{
	if (!has_home || !map_feature(reader->session.map, FEATURE_HOLDS)) {
		json_object_update_new(document, json_pack("{s[] s[]}", "holds", "deferred_erasures"));
		return;
	}
	dom_call *call = dom_subject_holds(reader->session.client, reader->name, NULL);

	if (succeeds(reader, call, "legal holds") &&
		json_object_update_new(document, json_loadb(dom_call_value(call, 0).data, dom_call_value(call, 0).size,
							 JSON_ALLOW_NUL, NULL)) != 0)
		report_add_gap(reader->report,
			(struct report_gap){ "holds", true, .detail = "the list cannot be decoded" },
			"The customer's legal holds could not be read.");
	dom_call_free(call);
}

static json_t *text_or_null(const char *text)
{
	return text[0] != '\0' ? json_string(text) : json_null();
}

/* For a subject without a home. */
static json_t *read_erasure(struct reader *reader)
{
	dom_call *call = client_erasure_state_with_targets(reader->session.client, reader->name);

	if (call == NULL)
		abort();
	const bool answered = dom_call_wait(call) == DOM_OK;
	const struct bytes state = from_api(dom_call_value(call, 0));
	json_t *erasure =
		answered ? subject_erasure_json(state, false) : subject_erasure_unknown(dom_call_message(call));

	if (!answered || !erase_state_decode(state, reader->erasure))
		*reader->erasure = (struct erase_state){ .has_gaps = true };
	dom_call_free(call);
	return erasure;
}

static void read_subject(struct reader *reader, const dom_call *lookup, json_t *document)
{
	const enum dom_subject_state state = dom_call_subject_state(lookup);
	const bool has_home = dom_call_status(lookup) == DOM_OK;
	const struct policy *home = map_policy_by_name(reader->session.map, dom_call_home(lookup, 0));

	reader->retain_s = home != NULL ? home->retain_s : 0;
	set(document, "home",
		json_pack("{so ss so}", "policy", text_or_null(dom_call_home(lookup, 0)), "state",
			dom_subject_state_name(state), "destination", text_or_null(dom_call_destination(lookup))));
	if ((!has_home || state == DOM_SUBJECT_ERASING) && map_feature(reader->session.map, FEATURE_ERASURE_RECORDS))
		set(document, "erasure",
			has_home ? subject_erasure_lookup(reader->session.client, reader->name, true)
				 : read_erasure(reader));
	set(document, "keys", has_home ? read_keys(reader) : json_array());
	if (reader->code == EXIT_OK)
		set(document, "aliases", has_home ? read_aliases(reader) : json_array());
	if (reader->code == EXIT_OK)
		read_holds(reader, has_home, document);
}

int subject_data_read(const struct invocation *invocation, struct bytes name, json_t *document, struct report *report,
	struct erase_state *erasure)
{
	struct reader reader = { .report = report,
		.erasure = erasure,
		.name = { name.data, name.size },
		.with_values = !flag_given(invocation, "no-values") };

	json_object_update_new(document, json_pack("{sb sn sn sn sn sn sn}", "with_values", reader.with_values, "home",
						 "erasure", "keys", "aliases", "holds", "deferred_erasures"));
	if (!reader.with_values && invocation->as_region == NULL && !subject_home_has_client(invocation->certs)) {
		report_add_gap(report,
			(struct report_gap){ "data", true,
				.detail = "--certs has no client-REGION.crt; one with the right `list` is enough" },
			"The author of this report may not see the customer's present location, legal holds, data "
			"items or other "
			"names.");
		return EXIT_OK;
	}
	reader.code = session_open_with_map(&reader.session, invocation, AS_CLIENT);
	if (reader.code != EXIT_OK)
		return reader.code;
	client_wait_for_transfers(reader.session.client);
	/* Unlike client_find_subject(), this fails if the subject may be in a home that is not restored yet. */
	dom_call *lookup = dom_subject_get(reader.session.client, reader.name, NULL);

	if ((lookup != NULL && dom_call_wait(lookup) == DOM_NOT_FOUND) ||
		succeeds(&reader, lookup, "present location, data items, other names or legal holds"))
		read_subject(&reader, lookup, document);
	dom_call_free(lookup);
	session_close(&reader.session);
	return reader.code;
}
