/* Reads the arguments of a native function, from left to right. The first failure throws and sets `failed`, after which
 * no result may be used. lib/validate.js has checked the values and copied their containers, so reading runs no
 * application code that could detach a buffer. */
#ifndef CLIENT_DRIVERS_NODE_ADDON_ARGUMENTS_H
#define CLIENT_DRIVERS_NODE_ADDON_ARGUMENTS_H

#include <node_api.h>

#include "client/domicile.h"

enum { ARGUMENTS_MAX = 7 };

struct arguments {
	napi_env env;
	napi_value values[ARGUMENTS_MAX]; /* Those not passed are `undefined`. */
	size_t next;
	struct allocation *allocations;
	bool failed;
};

/* Returns the data pointer of the function that was called. */
void *arguments_begin(struct arguments *args, napi_env env, napi_callback_info info);
void arguments_end(struct arguments *args);
napi_value arguments_next(struct arguments *args);
void *arguments_allocate(struct arguments *args, size_t size); /* Valid until arguments_end, like all that is read. */

/* lib/native.js turns the exception into the error type for `status`. */
void arguments_fail(struct arguments *args, enum dom_status status, const char *message);
bool arguments_check(struct arguments *args, napi_status status); /* False if this or an earlier step failed. */

/* Numbers, bytes and text read `undefined` as 0, empty and NULL. */
bool is_given(struct arguments *args, napi_value value);
uint32_t read_uint32(struct arguments *args, napi_value value);
uint64_t read_bigint(struct arguments *args, napi_value value);
dom_bytes read_bytes(struct arguments *args, napi_value value); /* A string, as UTF-8, or a Uint8Array. */
const char *read_text(struct arguments *args, napi_value value);
uint32_t read_length(struct arguments *args, napi_value array);
napi_value read_element(struct arguments *args, napi_value array, uint32_t index);
napi_value read_field(struct arguments *args, napi_value object, const char *name);

#endif
