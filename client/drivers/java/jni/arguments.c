/* Copies Java arguments into native memory. */
#include <stdlib.h>

#include "client/drivers/java/jni/bridge.h"

struct allocation {
	struct allocation *next;
	max_align_t data[];
};

static struct {
	jfieldID timeout, read, staleness, ttl, expires_at, session, policy, traceparent, written_for, read_for, home;
	jfieldID require_home;
} option;
static struct {
	jfieldID endpoints, region, ca_file, cert_file, key_file, ca_pem, cert_pem, key_pem;
	jfieldID connect_timeout, timeout, in_flight_max, wait;
} setting;
static jfieldID session_pointer;

static const struct {
	jfieldID *id;
	const char *type, *name, *signature;
} fields[] = {
	{ &option.timeout, "domicile/CallOptions", "timeoutMs", "J" },
	{ &option.read, "domicile/CallOptions", "read", "J" },
	{ &option.staleness, "domicile/CallOptions", "stalenessMaxMs", "J" },
	{ &option.ttl, "domicile/CallOptions", "ttlMs", "J" },
	{ &option.expires_at, "domicile/CallOptions", "expiresAtMs", "J" },
	{ &option.session, "domicile/CallOptions", "session", "Ldomicile/Session;" },
	{ &option.policy, "domicile/CallOptions", "policy", "[B" },
	{ &option.traceparent, "domicile/CallOptions", "traceparent", "[B" },
	{ &option.written_for, "domicile/CallOptions", "writtenFor", "[B" },
	{ &option.read_for, "domicile/CallOptions", "readFor", "[B" },
	{ &option.home, "domicile/CallOptions", "home", "[B" },
	{ &option.require_home, "domicile/CallOptions", "requireHome", "[B" },
	{ &setting.endpoints, "domicile/ClientBuilder", "endpoints", "[B" },
	{ &setting.region, "domicile/ClientBuilder", "region", "[B" },
	{ &setting.ca_file, "domicile/ClientBuilder", "caFile", "[B" },
	{ &setting.cert_file, "domicile/ClientBuilder", "certFile", "[B" },
	{ &setting.key_file, "domicile/ClientBuilder", "keyFile", "[B" },
	{ &setting.ca_pem, "domicile/ClientBuilder", "caPem", "[B" },
	{ &setting.cert_pem, "domicile/ClientBuilder", "certPem", "[B" },
	{ &setting.key_pem, "domicile/ClientBuilder", "keyPem", "[B" },
	{ &setting.connect_timeout, "domicile/ClientBuilder", "connectTimeoutMs", "J" },
	{ &setting.timeout, "domicile/ClientBuilder", "timeoutMs", "J" },
	{ &setting.in_flight_max, "domicile/ClientBuilder", "inFlightMax", "J" },
	{ &setting.wait, "domicile/ClientBuilder", "waitForCluster", "Z" },
	{ &session_pointer, "domicile/Session", "pointer", "J" },
};

bool arguments_load(JNIEnv *env)
{
	for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
		jclass type = (*env)->FindClass(env, fields[i].type);

		if (type == NULL)
			return false;
		*fields[i].id = (*env)->GetFieldID(env, type, fields[i].name, fields[i].signature);
		(*env)->DeleteLocalRef(env, type);
		if (*fields[i].id == NULL)
			return false;
	}
	return true;
}

void *arguments_allocate(struct arguments *args, size_t size)
{
	struct allocation *allocation = malloc(sizeof(*allocation) + size);

	if (allocation == NULL) {
		args->failed = true;
		return NULL;
	}
	allocation->next = args->allocations;
	args->allocations = allocation;
	return allocation->data;
}

jlong arguments_end(struct arguments *args, const void *result)
{
	while (args->allocations != NULL) {
		struct allocation *allocation = args->allocations;

		args->allocations = allocation->next;
		free(allocation);
	}
	return to_address(result);
}

dom_bytes copy_prefix(struct arguments *args, jbyteArray array, jsize size)
{
	jbyte *data = arguments_allocate(args, (size_t)size + 1);

	if (data == NULL)
		return (dom_bytes){ 0 };
	(*args->env)->GetByteArrayRegion(args->env, array, 0, size, data);
	data[size] = 0;
	return (dom_bytes){ data, (size_t)size };
}

dom_bytes copy_bytes(struct arguments *args, jbyteArray array)
{
	if (array == NULL)
		return (dom_bytes){ 0 };
	return copy_prefix(args, array, (*args->env)->GetArrayLength(args->env, array));
}

const dom_bytes *copy_arrays(struct arguments *args, jobjectArray arrays)
{
	JNIEnv *env = args->env;
	const jsize count = (*env)->GetArrayLength(env, arrays);
	dom_bytes *copies = arguments_allocate(args, (size_t)count * sizeof(*copies));

	for (jsize i = 0; copies != NULL && i < count; i++) {
		jbyteArray array = (*env)->GetObjectArrayElement(env, arrays, i);

		copies[i] = copy_bytes(args, array);
		(*env)->DeleteLocalRef(env, array);
	}
	return copies;
}

const jlong *copy_longs(struct arguments *args, jlongArray array)
{
	JNIEnv *env = args->env;
	const jsize count = (*env)->GetArrayLength(env, array);
	jlong *copy = arguments_allocate(args, (size_t)count * sizeof(*copy));

	if (copy != NULL)
		(*env)->GetLongArrayRegion(env, array, 0, count, copy);
	return copy;
}

static const char *copy_text_field(struct arguments *args, jobject object, jfieldID field)
{
	return copy_bytes(args, (*args->env)->GetObjectField(args->env, object, field)).data;
}

dom_session *session_of(JNIEnv *env, jobject session)
{
	return session == NULL ? NULL : to_pointer((*env)->GetLongField(env, session, session_pointer));
}

struct arguments arguments_begin(JNIEnv *env, jobject options)
{
	struct arguments args = { .env = env, .options = DOM_OPTIONS };

	if (options == NULL)
		return args;
	args.options.timeout_ms = (uint32_t)(*env)->GetLongField(env, options, option.timeout);
	args.options.read = (enum dom_read)(*env)->GetLongField(env, options, option.read);
	args.options.staleness_max_ms = (uint32_t)(*env)->GetLongField(env, options, option.staleness);
	args.options.ttl_ms = (uint64_t)(*env)->GetLongField(env, options, option.ttl);
	args.options.expires_at_ms = (*env)->GetLongField(env, options, option.expires_at);
	args.options.session = session_of(env, (*env)->GetObjectField(env, options, option.session));
	args.options.policy = copy_text_field(&args, options, option.policy);
	args.options.traceparent = copy_text_field(&args, options, option.traceparent);
	args.options.written_for = copy_text_field(&args, options, option.written_for);
	args.options.read_for = copy_text_field(&args, options, option.read_for);
	args.options.home = copy_text_field(&args, options, option.home);
	args.options.require_home = copy_text_field(&args, options, option.require_home);
	return args;
}

dom_connect_options copy_settings(struct arguments *args, jobject builder)
{
	JNIEnv *env = args->env;

	return (dom_connect_options){
		.size = sizeof(dom_connect_options),
		.endpoints = copy_text_field(args, builder, setting.endpoints),
		.region = copy_text_field(args, builder, setting.region),
		.ca_file = copy_text_field(args, builder, setting.ca_file),
		.cert_file = copy_text_field(args, builder, setting.cert_file),
		.key_file = copy_text_field(args, builder, setting.key_file),
		.ca_pem = copy_text_field(args, builder, setting.ca_pem),
		.cert_pem = copy_text_field(args, builder, setting.cert_pem),
		.key_pem = copy_text_field(args, builder, setting.key_pem),
		.connect_timeout_ms = (uint32_t)(*env)->GetLongField(env, builder, setting.connect_timeout),
		.timeout_ms = (uint32_t)(*env)->GetLongField(env, builder, setting.timeout),
		.in_flight_max = (uint32_t)(*env)->GetLongField(env, builder, setting.in_flight_max),
		.flags = (*env)->GetBooleanField(env, builder, setting.wait) ? DOM_CONNECT_WAIT : 0,
	};
}
