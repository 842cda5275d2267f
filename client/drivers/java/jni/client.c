/* Native methods for clients, completion queues, calls and sessions. */
#include "client/drivers/java/jni/bridge.h"

enum { TAKE_MAX = 256, STATS_MAX = 256 };

JNIEXPORT jint JNI_OnLoad(JavaVM *vm, void *reserved)
{
	void *env;

	(void)reserved;
	if ((*vm)->GetEnv(vm, &env, JNI_VERSION_10) != JNI_OK || !arguments_load(env) || !replies_load(env))
		return JNI_ERR;
	return JNI_VERSION_10;
}

jboolean NATIVE(retryable, jint status)
{
	return dom_status_retryable((enum dom_status)status);
}

jlong NATIVE(connect, jobject builder, jlong log_queue, jlongArray created)
{
	struct arguments args = arguments_begin(env, NULL);
	dom_connect_options options = copy_settings(&args, builder);
	dom_client *client = NULL;

	options.flags |= DOM_CONNECT_ENVIRONMENT | DOM_CONNECT_BACKLOG;
	options.log = dom_queue_log;
	options.log_arg = to_pointer(log_queue);
	dom_call *call = args.failed ? NULL : dom_connect_start(&options, &client);
	const jlong address = to_address(client);
	(*env)->SetLongArrayRegion(env, created, 0, 1, &address);
	return arguments_end(&args, call);
}

jlong NATIVE(renew, jlong client, jbyteArray ca_array, jbyteArray cert_array, jbyteArray key_array)
{
	struct arguments args = arguments_begin(env, NULL);
	const char *ca = copy_bytes(&args, ca_array).data;
	const char *cert = copy_bytes(&args, cert_array).data;
	const char *key = copy_bytes(&args, key_array).data;

	return arguments_end(&args, args.failed ? NULL : dom_client_renew(to_pointer(client), ca, cert, key));
}

void NATIVE(shutdown, jlong client)
{
	dom_shutdown(to_pointer(client));
}

void NATIVE(close, jlong client)
{
	dom_close(to_pointer(client));
}

jint NATIVE(stats, jlong client, jobjectArray names, jlongArray values)
{
	dom_stat stats[STATS_MAX];
	const size_t total = dom_client_stats(to_pointer(client), stats, STATS_MAX);
	const jsize count = total < STATS_MAX ? (jsize)total : STATS_MAX;

	for (jsize i = 0; i < count && i < (*env)->GetArrayLength(env, names); i++) {
		const jlong value = (jlong)stats[i].value;
		jstring name = (*env)->NewStringUTF(env, stats[i].name);

		if (name == NULL)
			break;
		(*env)->SetObjectArrayElement(env, names, i, name);
		(*env)->SetLongArrayRegion(env, values, i, 1, &value);
		(*env)->DeleteLocalRef(env, name);
	}
	return count;
}

jboolean NATIVE(keysTogether, jlong client, jbyteArray first_array, jbyteArray second_array)
{
	struct arguments args = arguments_begin(env, NULL);
	const dom_bytes first = copy_bytes(&args, first_array);
	const dom_bytes second = copy_bytes(&args, second_array);
	const bool together = !args.failed && dom_keys_together(to_pointer(client), first, second);

	arguments_end(&args, NULL);
	return together;
}

jlong NATIVE(queueNew)
{
	return to_address(dom_queue_new());
}

void NATIVE(queueAdd, jlong queue, jlong call)
{
	dom_queue_add(to_pointer(queue), to_pointer(call), 0);
}

jint NATIVE(queueTake, jlong queue, jlongArray calls_array, jintArray levels_array, jint timeout_ms)
{
	dom_completion completions[TAKE_MAX];
	jlong calls[TAKE_MAX];
	jint levels[TAKE_MAX];
	const size_t room = (size_t)(*env)->GetArrayLength(env, calls_array);
	const jsize count = (jsize)dom_queue_take(
		to_pointer(queue), completions, room < TAKE_MAX ? room : TAKE_MAX, (uint32_t)timeout_ms);

	for (jsize i = 0; i < count; i++) {
		calls[i] = to_address(completions[i].call);
		levels[i] = (jint)completions[i].log_level;
	}
	(*env)->SetLongArrayRegion(env, calls_array, 0, count, calls);
	(*env)->SetIntArrayRegion(env, levels_array, 0, count, levels);
	return count;
}

void NATIVE(queueWake, jlong queue)
{
	dom_queue_wake(to_pointer(queue));
}

void NATIVE(queueFree, jlong queue)
{
	dom_queue_free(to_pointer(queue));
}

jboolean NATIVE(callWaitFor, jlong call, jint timeout_ms)
{
	return dom_call_wait_for(to_pointer(call), (uint32_t)timeout_ms);
}

jobject NATIVE(callReply, jlong call)
{
	dom_result result;

	dom_call_result(to_pointer(call), &result);
	return new_reply(env, &result, to_pointer(call));
}

void NATIVE(callCancel, jlong call)
{
	dom_call_cancel(to_pointer(call));
}

void NATIVE(callFree, jlong call)
{
	dom_call_free(to_pointer(call));
}

jlong NATIVE(sessionNew)
{
	return to_address(dom_session_new((dom_bytes){ 0 }));
}

jobject NATIVE(sessionImport, jobject session, jbyteArray token_array)
{
	struct arguments args = arguments_begin(env, NULL);
	const dom_bytes token = copy_bytes(&args, token_array);
	char message[DOM_MESSAGE_SIZE] = "out of native memory";
	dom_result result = { .status = DOM_NO_MEMORY, .message = message };

	if (!args.failed)
		result.status = dom_session_import(session_of(env, session), token, message);
	arguments_end(&args, NULL);
	return new_reply(env, &result, NULL);
}

jbyteArray NATIVE(sessionExport, jobject session)
{
	struct arguments args = arguments_begin(env, NULL);
	size_t capacity, size = 0;
	void *token;

	do { /* The first round finds the size, and other threads may grow the session after it. */
		capacity = size;
		token = arguments_allocate(&args, capacity);
		size = args.failed ? 0 : dom_session_export(session_of(env, session), token, capacity);
	} while (size > capacity);
	jbyteArray array = new_bytes(env, (dom_bytes){ token, size });
	arguments_end(&args, NULL);
	return array;
}

void NATIVE(sessionFree, jlong session)
{
	dom_session_free(to_pointer(session));
}
