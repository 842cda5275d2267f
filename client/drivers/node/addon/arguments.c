#include "client/drivers/node/addon/arguments.h"

#include <stdio.h>
#include <stdlib.h>

struct allocation {
	struct allocation *next;
	max_align_t data[];
};

void *arguments_begin(struct arguments *args, napi_env env, napi_callback_info info)
{
	size_t count = ARGUMENTS_MAX;
	void *data = NULL;

	*args = (struct arguments){ .env = env };
	arguments_check(args, napi_get_cb_info(env, info, &count, args->values, NULL, &data));
	return data;
}

void arguments_end(struct arguments *args)
{
	while (args->allocations != NULL) {
		struct allocation *first = args->allocations;

		args->allocations = first->next;
		free(first);
	}
}

napi_value arguments_next(struct arguments *args)
{
	return args->next < ARGUMENTS_MAX ? args->values[args->next++] : NULL;
}

void *arguments_allocate(struct arguments *args, size_t size)
{
	struct allocation *allocation = malloc(sizeof(*allocation) + size);

	if (allocation == NULL) {
		arguments_fail(args, DOM_NO_MEMORY, "out of memory for the arguments");
		return NULL;
	}
	allocation->next = args->allocations;
	args->allocations = allocation;
	return allocation->data;
}

void arguments_fail(struct arguments *args, enum dom_status status, const char *message)
{
	char code[16];

	if (args->failed)
		return;
	args->failed = true;
	snprintf(code, sizeof(code), "%d", (int)status);
	napi_throw_error(args->env, code, message);
}

bool arguments_check(struct arguments *args, napi_status status)
{
	if (status != napi_ok) {
		const napi_extended_error_info *info = NULL;

		napi_get_last_error_info(args->env, &info);
		arguments_fail(
			args, DOM_INVALID, info && info->error_message ? info->error_message : "Node-API failed");
	}
	return !args->failed;
}

static napi_valuetype type_of(struct arguments *args, napi_value value)
{
	napi_valuetype type;

	return arguments_check(args, napi_typeof(args->env, value, &type)) ? type : napi_undefined;
}

bool is_given(struct arguments *args, napi_value value)
{
	return type_of(args, value) != napi_undefined;
}

uint32_t read_uint32(struct arguments *args, napi_value value)
{
	uint32_t number = 0;

	if (is_given(args, value))
		arguments_check(args, napi_get_value_uint32(args->env, value, &number));
	return number;
}

uint64_t read_bigint(struct arguments *args, napi_value value)
{
	uint64_t number = 0;
	bool lossless;

	if (is_given(args, value))
		arguments_check(args, napi_get_value_bigint_uint64(args->env, value, &number, &lossless));
	return number;
}

/* The result is followed by a NUL. */
static dom_bytes read_string(struct arguments *args, napi_value value)
{
	size_t size = 0;

	arguments_check(args, napi_get_value_string_utf8(args->env, value, NULL, 0, &size));
	char *text = arguments_allocate(args, size + 1);
	if (!args->failed)
		arguments_check(args, napi_get_value_string_utf8(args->env, value, text, size + 1, &size));
	return (dom_bytes){ text, size };
}

dom_bytes read_bytes(struct arguments *args, napi_value value)
{
	const napi_valuetype type = type_of(args, value);
	void *data = NULL;
	size_t size = 0;

	if (type == napi_string)
		return read_string(args, value);
	if (type != napi_undefined)
		arguments_check(args, napi_get_typedarray_info(args->env, value, NULL, &size, &data, NULL, NULL));
	return (dom_bytes){ data, size };
}

const char *read_text(struct arguments *args, napi_value value)
{
	return is_given(args, value) ? read_string(args, value).data : NULL;
}

uint32_t read_length(struct arguments *args, napi_value array)
{
	uint32_t length = 0;

	arguments_check(args, napi_get_array_length(args->env, array, &length));
	return length;
}

napi_value read_element(struct arguments *args, napi_value array, uint32_t index)
{
	napi_value element = NULL;

	arguments_check(args, napi_get_element(args->env, array, index, &element));
	return element;
}

napi_value read_field(struct arguments *args, napi_value object, const char *name)
{
	napi_value field = NULL;

	arguments_check(args, napi_get_named_property(args->env, object, name, &field));
	return field;
}
