/* The native side of domicile.Native. It only converts arguments and results, always on the calling Java thread; the
 * Java side decides when an object may be used or freed. The build checks each method against javac's prototypes. */
#ifndef DOMICILE_JAVA_BRIDGE_H
#define DOMICILE_JAVA_BRIDGE_H

#include <jni.h>

#include "client/domicile.h"

#define NATIVE(name, ...)                                                                                              \
	Java_domicile_Native_##name(                                                                                   \
		JNIEnv *env __attribute__((unused)), jclass type __attribute__((unused)), ##__VA_ARGS__)

static inline void *to_pointer(jlong address)
{
	return (void *)(intptr_t)address; /* NOLINT(performance-no-int-to-ptr): Java has no pointer type. */
}

static inline jlong to_address(const void *pointer)
{
	return (jlong)(intptr_t)pointer;
}

/* Native copies of one method's arguments. They are copied because pinning them would stall the garbage collector
 * whenever the library waits for a lock. */
struct arguments {
	JNIEnv *env;
	struct allocation *allocations;
	dom_options options;
	bool failed; /* Memory ran out, so no copy may be used. */
};

/* Looks up classes and fields when the library is loaded. False: an exception is pending. */
bool arguments_load(JNIEnv *env);
/* `options` is a CallOptions or null. */
struct arguments arguments_begin(JNIEnv *env, jobject options);
/* Frees the copies, and returns `result` as an address. */
jlong arguments_end(struct arguments *args, const void *result);
void *arguments_allocate(struct arguments *args, size_t size);
/* A copy is followed by a NUL, and has NULL data if the array is null. */
dom_bytes copy_bytes(struct arguments *args, jbyteArray array);
dom_bytes copy_prefix(struct arguments *args, jbyteArray array, jsize size);
const dom_bytes *copy_arrays(struct arguments *args, jobjectArray arrays);
const jlong *copy_longs(struct arguments *args, jlongArray array);
dom_connect_options copy_settings(struct arguments *args, jobject builder);
dom_session *session_of(JNIEnv *env, jobject session);

bool replies_load(JNIEnv *env);
/* NULL if `bytes` is empty or an exception is pending. */
jbyteArray new_bytes(JNIEnv *env, dom_bytes bytes);
/* Makes a Reply. `call` may be NULL if the result has no rows. NULL: an exception is pending. */
jobject new_reply(JNIEnv *env, const dom_result *result, const dom_call *call);

#endif
