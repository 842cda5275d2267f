/* Native methods that start an operation on keys or subjects. */
#include "client/drivers/java/jni/bridge.h"

jlong NATIVE(get, jlong client, jbyteArray key_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes key = copy_bytes(&args, key_array);

	return arguments_end(&args, args.failed ? NULL : dom_get(to_pointer(client), key, &args.options));
}

typedef dom_call *keys_operation(dom_client *, const dom_bytes *, size_t, const dom_options *);

static jlong start_with_keys(JNIEnv *env, keys_operation *start, jlong client, jobjectArray key_arrays, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes *keys = copy_arrays(&args, key_arrays);
	const size_t count = (size_t)(*env)->GetArrayLength(env, key_arrays);

	return arguments_end(&args, args.failed ? NULL : start(to_pointer(client), keys, count, &args.options));
}

jlong NATIVE(getMany, jlong client, jobjectArray key_arrays, jobject options)
{
	return start_with_keys(env, dom_get_many, client, key_arrays, options);
}

jlong NATIVE(txnRead, jlong client, jobjectArray key_arrays, jobject options)
{
	return start_with_keys(env, dom_txn_read, client, key_arrays, options);
}

jlong NATIVE(put, jlong client, jbyteArray key_array, jbyteArray value_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes key = copy_bytes(&args, key_array);
	const dom_bytes value = copy_bytes(&args, value_array);

	return arguments_end(&args, args.failed ? NULL : dom_put(to_pointer(client), key, value, &args.options));
}

jlong NATIVE(cas, jlong client, jbyteArray key_array, jlong version, jbyteArray value_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes key = copy_bytes(&args, key_array);
	const dom_bytes value = copy_bytes(&args, value_array);

	return arguments_end(
		&args, args.failed ? NULL : dom_cas(to_pointer(client), key, (uint64_t)version, value, &args.options));
}

jlong NATIVE(add, jlong client, jbyteArray key_array, jlong amount, jlong min, jlong max, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes key = copy_bytes(&args, key_array);

	return arguments_end(
		&args, args.failed ? NULL : dom_add(to_pointer(client), key, amount, min, max, &args.options));
}

jlong NATIVE(delete, jlong client, jbyteArray key_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes key = copy_bytes(&args, key_array);

	return arguments_end(&args, args.failed ? NULL : dom_delete(to_pointer(client), key, &args.options));
}

jlong NATIVE(erase, jlong client, jbyteArray key_array, jint flags, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes key = copy_bytes(&args, key_array);

	return arguments_end(
		&args, args.failed ? NULL : dom_erase(to_pointer(client), key, (unsigned)flags, &args.options));
}

/* Starts a transaction with its puts, deletions and additions. NULL: no memory. */
static dom_txn *new_txn(struct arguments *args, jlong client, jobjectArray key_arrays, jobjectArray value_arrays,
	jlongArray expiry_array, jobjectArray counter_arrays, jlongArray addition_array)
{
	JNIEnv *env = args->env;
	const dom_bytes *keys = copy_arrays(args, key_arrays);
	const dom_bytes *values = copy_arrays(args, value_arrays);
	const jlong *expiries_ms = copy_longs(args, expiry_array);
	const dom_bytes *counters = copy_arrays(args, counter_arrays);
	const jlong *addition = copy_longs(args, addition_array);
	dom_txn *txn = args->failed ? NULL : dom_txn_new(to_pointer(client));

	if (txn == NULL)
		return NULL;
	for (jsize i = 0, count = (*env)->GetArrayLength(env, key_arrays); i < count; i++) {
		if (values[i].data == NULL)
			dom_txn_delete(txn, keys[i]);
		else if (expiries_ms[i] < 0)
			dom_txn_put(txn, keys[i], values[i]);
		else
			dom_txn_put_expiring(txn, keys[i], values[i], expiries_ms[i]);
	}
	for (jsize i = 0, count = (*env)->GetArrayLength(env, counter_arrays); i < count; i++, addition += 3)
		dom_txn_add(txn, counters[i], addition[0], addition[1], addition[2]);
	return txn;
}

jlong NATIVE(txnScan, jlong client, jobjectArray key_arrays, jobjectArray value_arrays, jlongArray expiry_array,
	jobjectArray counter_arrays, jlongArray addition_array, jbyteArray prefix, jbyteArray start, jbyteArray end,
	jint limit, jint flags, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_range range = {
		.size = sizeof(range),
		.prefix = copy_bytes(&args, prefix),
		.start = copy_bytes(&args, start),
		.end = copy_bytes(&args, end),
		.limit = (uint32_t)limit,
		.flags = (uint32_t)flags,
	};
	dom_txn *txn = new_txn(&args, client, key_arrays, value_arrays, expiry_array, counter_arrays, addition_array);
	const dom_call *call = txn == NULL ? NULL : dom_txn_scan(txn, &range, &args.options);

	dom_txn_free(txn);
	return arguments_end(&args, call);
}

jlong NATIVE(txnSnapshot, jlong client, jobjectArray key_arrays, jbyteArray range_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes *keys = copy_arrays(&args, key_arrays);
	const dom_bytes ranges = copy_bytes(&args, range_array);
	dom_txn *txn = args.failed ? NULL : dom_txn_new(to_pointer(client));

	if (txn == NULL)
		return arguments_end(&args, NULL);
	for (jsize i = 0, count = (*env)->GetArrayLength(env, key_arrays); i < count; i++)
		dom_txn_expect(txn, keys[i], 0);
	dom_txn_expect_range(txn, ranges);
	return arguments_end(&args, dom_txn_snapshot(txn, &args.options));
}

jlong NATIVE(commit, jlong client, jobjectArray expected_arrays, jlongArray version_array, jbyteArray range_array,
	jobjectArray key_arrays, jobjectArray value_arrays, jlongArray expiry_array, jobjectArray counter_arrays,
	jlongArray addition_array, jobjectArray alias_arrays, jlongArray alias_expiry_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes *expected = copy_arrays(&args, expected_arrays);
	const jlong *versions = copy_longs(&args, version_array);
	const dom_bytes ranges = copy_bytes(&args, range_array);
	const dom_bytes *aliases = copy_arrays(&args, alias_arrays);
	const jlong *alias_expiries_ms = copy_longs(&args, alias_expiry_array);
	dom_txn *txn = new_txn(&args, client, key_arrays, value_arrays, expiry_array, counter_arrays, addition_array);

	if (txn == NULL)
		return arguments_end(&args, NULL);
	for (jsize i = 0, count = (*env)->GetArrayLength(env, expected_arrays); i < count; i++)
		dom_txn_expect(txn, expected[i], (uint64_t)versions[i]);
	if (ranges.size > 0)
		dom_txn_expect_range(txn, ranges);
	for (jsize i = 0, count = (*env)->GetArrayLength(env, alias_arrays); i + 1 < count; i += 2) {
		if (alias_expiries_ms[i / 2] < 0)
			dom_txn_alias_delete(txn, aliases[i], aliases[i + 1]);
		else
			dom_txn_alias_set_expiring(txn, aliases[i], aliases[i + 1], alias_expiries_ms[i / 2]);
	}
	const bool has_writes = (*env)->GetArrayLength(env, key_arrays) > 0 ||
				(*env)->GetArrayLength(env, counter_arrays) > 0 ||
				(*env)->GetArrayLength(env, alias_arrays) > 0;
	return arguments_end(&args, (has_writes ? dom_txn_commit : dom_txn_check)(txn, &args.options));
}

jlong NATIVE(subjectGet, jlong client, jbyteArray subject_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes subject = copy_bytes(&args, subject_array);

	return arguments_end(&args, args.failed ? NULL : dom_subject_get(to_pointer(client), subject, &args.options));
}

jlong NATIVE(subjectErase, jlong client, jbyteArray subject_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes subject = copy_bytes(&args, subject_array);

	return arguments_end(&args, args.failed ? NULL : dom_subject_erase(to_pointer(client), subject, &args.options));
}

jlong NATIVE(subjectWait, jlong client, jbyteArray subject_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes subject = copy_bytes(&args, subject_array);

	return arguments_end(&args, args.failed ? NULL : dom_subject_wait(to_pointer(client), subject, &args.options));
}

jlong NATIVE(subjectHold, jlong client, jbyteArray subject_array, jbyteArray reason_array, jboolean preserve,
	jlong until_ms, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes subject = copy_bytes(&args, subject_array);
	const char *reason = copy_bytes(&args, reason_array).data;
	const unsigned flags = preserve ? DOM_HOLD_PRESERVE : 0;

	return arguments_end(&args,
		args.failed ? NULL
			    : dom_subject_hold(to_pointer(client), subject, reason, flags, until_ms, &args.options));
}

jlong NATIVE(subjectRelease, jlong client, jbyteArray subject_array, jlong id, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes subject = copy_bytes(&args, subject_array);

	return arguments_end(&args,
		args.failed ? NULL : dom_subject_release(to_pointer(client), subject, (uint64_t)id, &args.options));
}

jlong NATIVE(subjectHolds, jlong client, jbyteArray subject_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes subject = copy_bytes(&args, subject_array);

	return arguments_end(&args, args.failed ? NULL : dom_subject_holds(to_pointer(client), subject, &args.options));
}

jlong NATIVE(subjectSet, jlong client, jbyteArray subject_array, jbyteArray home_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes subject = copy_bytes(&args, subject_array);
	const char *home = copy_bytes(&args, home_array).data;

	return arguments_end(
		&args, args.failed ? NULL : dom_subject_set(to_pointer(client), subject, home, &args.options));
}

jlong NATIVE(subjectMove, jlong client, jbyteArray subject_array, jbyteArray home_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes subject = copy_bytes(&args, subject_array);
	const char *home = copy_bytes(&args, home_array).data;

	return arguments_end(
		&args, args.failed ? NULL : dom_subject_move(to_pointer(client), subject, home, &args.options));
}

jlong NATIVE(subjectReceipt, jlong client, jbyteArray subject_array, jbyteArray home_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes subject = copy_bytes(&args, subject_array);
	const char *home = copy_bytes(&args, home_array).data;

	return arguments_end(
		&args, args.failed ? NULL : dom_subject_receipt(to_pointer(client), subject, home, &args.options));
}

jlong NATIVE(subjectSetMany, jlong client, jobjectArray subject_arrays, jobjectArray home_arrays, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes *subjects = copy_arrays(&args, subject_arrays);
	const dom_bytes *homes = copy_arrays(&args, home_arrays);
	const size_t count = (size_t)(*env)->GetArrayLength(env, subject_arrays);
	dom_subject_home *rows = arguments_allocate(&args, count * sizeof(*rows));

	if (args.failed)
		return arguments_end(&args, NULL);
	for (size_t i = 0; i < count; i++)
		rows[i] = (dom_subject_home){ subjects[i], homes[i].data };
	return arguments_end(&args, dom_subject_set_many(to_pointer(client), rows, count, &args.options));
}
