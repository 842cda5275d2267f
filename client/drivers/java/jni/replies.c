/* Copies results into the Java records Reply and Row. */
#include <string.h>

#include "client/drivers/java/jni/bridge.h"

enum { ROW_REFERENCES = 10 }; /* A Row with five arrays, and its feed with three. */

struct record {
	jclass type; /* A weak reference, so that the class loader can be collected. */
	jmethodID constructor;
};
static struct record reply_record, row_record, feed_record;

static bool load_record(JNIEnv *env, struct record *record, const char *name, const char *signature)
{
	jclass type = (*env)->FindClass(env, name);

	record->type = type == NULL ? NULL : (*env)->NewWeakGlobalRef(env, type);
	record->constructor = record->type == NULL ? NULL : (*env)->GetMethodID(env, type, "<init>", signature);
	return record->constructor != NULL;
}

bool replies_load(JNIEnv *env)
{
	return load_record(env, &reply_record, "domicile/Reply", "(IIJJI[B[B[B[B[B[B[B[Ldomicile/Row;)V") &&
	       load_record(env, &row_record, "domicile/Row", "([B[BJJJJII[B[BLdomicile/FeedInfo$Fields;[BJ)V") &&
	       load_record(env, &feed_record, "domicile/FeedInfo$Fields", "([B[B[BIJJJI)V");
}

jbyteArray new_bytes(JNIEnv *env, dom_bytes bytes)
{
	if (bytes.size == 0 || (*env)->ExceptionCheck(env))
		return NULL;
	jbyteArray array = (*env)->NewByteArray(env, (jsize)bytes.size);
	if (array != NULL)
		(*env)->SetByteArrayRegion(env, array, 0, (jsize)bytes.size, bytes.data);
	return array;
}

static jbyteArray new_text(JNIEnv *env, const char *text)
{
	return text == NULL ? NULL : new_bytes(env, (dom_bytes){ text, strlen(text) });
}

static jobject new_feed_fields(JNIEnv *env, const dom_feed_info *info)
{
	if (info == NULL)
		return NULL;
	jbyteArray home = new_text(env, info->home);
	jbyteArray consumer = new_text(env, info->consumer);
	jbyteArray state = new_text(env, info->state);
	if ((*env)->ExceptionCheck(env))
		return NULL;
	return (*env)->NewObject(env, feed_record.type, feed_record.constructor, home, consumer, state,
		(jint)info->flags, (jlong)info->max_bytes, (jlong)info->lag_bytes, (jlong)info->lag_ms,
		(jint)info->retention_percent);
}

static jobject new_row(JNIEnv *env, const dom_call *call, size_t index)
{
	const enum dom_status status = dom_call_row_status(call, index);
	dom_row row = { 0 };

	dom_call_read_rows(call, index, &row, 1);
	jbyteArray key = new_bytes(env, row.key);
	jbyteArray value = new_bytes(env, row.value);
	jbyteArray message = status == DOM_OK ? NULL : new_text(env, dom_call_row_message(call, index));
	jbyteArray home = new_text(env, dom_call_home(call, index));
	jbyteArray subject = new_bytes(env, dom_call_subject(call, index));
	jobject feed = new_feed_fields(env, dom_call_feed(call, index));
	if ((*env)->ExceptionCheck(env))
		return NULL;
	return (*env)->NewObject(env, row_record.type, row_record.constructor, key, value, (jlong)row.version,
		(jlong)row.size, (jlong)row.written_us, (jlong)row.expires_ms, (jint)row.flags, (jint)status, message,
		home, feed, subject, (jlong)dom_call_position(call, index));
}

static jobjectArray new_rows(JNIEnv *env, const dom_call *call, size_t count)
{
	jobjectArray rows = (*env)->NewObjectArray(env, (jsize)count, row_record.type, NULL);

	for (size_t i = 0; rows != NULL && i < count; i++) {
		if ((*env)->PushLocalFrame(env, ROW_REFERENCES) != JNI_OK)
			return NULL;
		jobject row = new_row(env, call, i);
		if (row != NULL)
			(*env)->SetObjectArrayElement(env, rows, (jsize)i, row);
		else
			rows = NULL;
		(*env)->PopLocalFrame(env, NULL);
	}
	return rows;
}

jobject new_reply(JNIEnv *env, const dom_result *result, const dom_call *call)
{
	jobjectArray rows = new_rows(env, call, result->rows);
	jbyteArray message = new_text(env, result->message);
	jbyteArray served_by = new_text(env, result->served_by);
	jbyteArray home = new_text(env, result->home);
	jbyteArray destination = new_text(env, result->destination);
	jbyteArray receipt = new_bytes(env, result->receipt);
	jbyteArray cursor = call == NULL ? NULL : new_bytes(env, dom_call_cursor(call));
	jbyteArray condition = call == NULL ? NULL : new_bytes(env, dom_call_condition(call));

	if ((*env)->ExceptionCheck(env))
		return NULL;
	return (*env)->NewObject(env, reply_record.type, reply_record.constructor, (jint)result->status,
		(jint)result->flags, (jlong)result->version, (jlong)result->staleness_ms, (jint)result->subject_state,
		message, served_by, home, destination, receipt, cursor, condition, rows);
}
