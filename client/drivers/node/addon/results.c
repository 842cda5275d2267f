#include "client/drivers/node/addon/results.h"

napi_value make_number(napi_env env, int64_t number)
{
	napi_value value;

	return napi_create_int64(env, number, &value) == napi_ok ? value : NULL;
}

napi_value make_string(napi_env env, const char *text)
{
	napi_value value;

	return napi_create_string_utf8(env, text, NAPI_AUTO_LENGTH, &value) == napi_ok ? value : NULL;
}

napi_value make_buffer(napi_env env, dom_bytes bytes)
{
	const void *data = bytes.size > 0 ? bytes.data : "";
	napi_value value;

	return napi_create_buffer_copy(env, bytes.size, data, NULL, &value) == napi_ok ? value : NULL;
}

napi_value make_bigint(napi_env env, uint64_t number)
{
	napi_value value;

	return napi_create_bigint_uint64(env, number, &value) == napi_ok ? value : NULL;
}

static napi_value make_null(napi_env env)
{
	napi_value value;

	return napi_get_null(env, &value) == napi_ok ? value : NULL;
}

/* Even an empty Buffer is expensive, and most results would have several. */
static napi_value make_buffer_or_null(napi_env env, dom_bytes bytes)
{
	return bytes.size > 0 ? make_buffer(env, bytes) : make_null(env);
}

static napi_value construct(napi_env env, napi_value constructor, const napi_value *fields, size_t count)
{
	napi_value value;

	for (size_t i = 0; i < count; i++)
		if (fields[i] == NULL)
			return NULL;
	return napi_new_instance(env, constructor, count, fields, &value) == napi_ok ? value : NULL;
}

struct field {
	const char *name;
	napi_value value;
};

static napi_value make_object(napi_env env, const struct field *fields, size_t count)
{
	napi_value object;

	if (napi_create_object(env, &object) != napi_ok)
		return NULL;
	for (size_t i = 0; i < count; i++)
		if (napi_set_named_property(env, object, fields[i].name, fields[i].value) != napi_ok)
			return NULL;
	return object;
}

static napi_value make_event_fields(napi_env env, const dom_call *call, size_t row)
{
	const struct field fields[] = {
		{ "home", make_string(env, dom_call_home(call, row)) },
		{ "subject", make_buffer_or_null(env, dom_call_subject(call, row)) },
		{ "position", make_bigint(env, dom_call_position(call, row)) },
	};

	return make_object(env, fields, sizeof(fields) / sizeof(*fields));
}

static napi_value make_feed_fields(napi_env env, const dom_feed_info *info)
{
	const struct field fields[] = {
		{ "home", make_string(env, info->home) },
		{ "consumer", make_string(env, info->consumer) },
		{ "state", make_string(env, info->state) },
		{ "flags", make_number(env, info->flags) },
		{ "maxBytes", make_number(env, (int64_t)info->max_bytes) },
		{ "lagBytes", make_number(env, (int64_t)info->lag_bytes) },
		{ "lagMs", make_number(env, (int64_t)info->lag_ms) },
		{ "retentionPercent", make_number(env, info->retention_percent) },
	};

	return make_object(env, fields, sizeof(fields) / sizeof(*fields));
}

static napi_value make_detail(napi_env env, const dom_call *call, size_t row)
{
	const dom_feed_info *info = dom_call_feed(call, row);

	if (info != NULL)
		return make_feed_fields(env, info);
	return dom_call_event(call, row) != DOM_EVENT_NONE ? make_event_fields(env, call, row) : make_null(env);
}

static napi_value make_row(napi_env env, napi_value constructor, const dom_call *call, size_t index, bool has_status)
{
	dom_row row = { 0 };

	dom_call_read_rows(call, index, &row, 1);
	const napi_value fields[] = {
		make_buffer_or_null(env, row.key),
		make_buffer_or_null(env, row.value),
		make_bigint(env, row.version),
		make_number(env, (int64_t)row.size),
		make_number(env, row.written_us),
		make_number(env, row.expires_ms),
		make_number(env, row.flags),
		make_number(env, has_status ? dom_call_row_status(call, index) : DOM_OK),
		make_string(env, has_status ? dom_call_row_message(call, index) : ""),
		make_detail(env, call, index),
	};
	return construct(env, constructor, fields, sizeof(fields) / sizeof(*fields));
}

static napi_value make_rows(napi_env env, napi_value constructor, const dom_call *call, bool have_status)
{
	const size_t count = dom_call_rows(call);
	napi_value rows;

	if (napi_create_array_with_length(env, count, &rows) != napi_ok)
		return NULL;
	for (uint32_t i = 0; i < count; i++)
		if (napi_set_element(env, rows, i, make_row(env, constructor, call, i, have_status)) != napi_ok)
			return NULL;
	return rows;
}

napi_value make_result(napi_env env, const struct result_classes *classes, const dom_call *call, enum result_form form)
{
	dom_result result;

	if (form == RESULT_VALUE && dom_call_status(call) == DOM_OK)
		return make_buffer(env, dom_call_value(call, 0));
	if (form == RESULT_VALUE && dom_call_status(call) == DOM_NOT_FOUND)
		return make_null(env);
	dom_call_result(call, &result);
	const napi_value fields[] = {
		make_number(env, result.status),
		make_string(env, result.message),
		make_number(env, result.flags),
		make_rows(env, classes->row, call, form == RESULT_STATUSES),
		make_bigint(env, result.version),
		make_number(env, result.staleness_ms),
		make_string(env, result.served_by),
		make_number(env, result.subject_state),
		make_string(env, result.home),
		make_string(env, result.destination),
		make_buffer_or_null(env, result.receipt),
		make_buffer_or_null(env, dom_call_cursor(call)),
		make_buffer_or_null(env, dom_call_condition(call)),
	};
	return construct(env, classes->result, fields, sizeof(fields) / sizeof(*fields));
}
