/* Native methods for watches, uploads and downloads. */
#include "client/drivers/java/jni/bridge.h"

jlong NATIVE(watchNew, jlong client, jbyteArray prefix_array, jbyteArray home_array, jbyteArray token_array)
{
	struct arguments args = arguments_begin(env, NULL);
	const dom_bytes prefix = copy_bytes(&args, prefix_array);
	const char *home = copy_bytes(&args, home_array).data;
	const dom_bytes token = copy_bytes(&args, token_array);

	return arguments_end(&args, args.failed ? NULL : dom_watch_new_in(to_pointer(client), prefix, home, token));
}

jlong NATIVE(watchNext, jlong watch, jobject options)
{
	struct arguments args = arguments_begin(env, options);

	return arguments_end(&args, args.failed ? NULL : dom_watch_next(to_pointer(watch), &args.options));
}

jbyteArray NATIVE(watchToken, jlong watch)
{
	return new_bytes(env, dom_watch_token(to_pointer(watch)));
}

void NATIVE(watchFree, jlong watch)
{
	dom_watch_free(to_pointer(watch));
}

jlong NATIVE(uploadNew, jlong client, jbyteArray key_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes key = copy_bytes(&args, key_array);

	return arguments_end(&args, args.failed ? NULL : dom_upload_new(to_pointer(client), key, &args.options));
}

void NATIVE(uploadExpect, jlong upload, jlong version)
{
	dom_upload_expect(to_pointer(upload), (uint64_t)version);
}

void NATIVE(uploadIdleTimeout, jlong upload, jlong timeout_ms)
{
	dom_upload_set_idle_timeout(to_pointer(upload), (uint32_t)timeout_ms);
}

jlong NATIVE(uploadWrite, jlong upload, jbyteArray buffer, jint size)
{
	struct arguments args = arguments_begin(env, NULL);
	const dom_bytes data = copy_prefix(&args, buffer, size);

	return arguments_end(&args, args.failed ? NULL : dom_upload_write(to_pointer(upload), data));
}

jlong NATIVE(uploadCommit, jlong upload)
{
	return to_address(dom_upload_commit(to_pointer(upload)));
}

jlong NATIVE(uploadAbort, jlong upload)
{
	return to_address(dom_upload_abort(to_pointer(upload)));
}

jlong NATIVE(downloadNew, jlong client, jbyteArray key_array, jobject options)
{
	struct arguments args = arguments_begin(env, options);
	const dom_bytes key = copy_bytes(&args, key_array);

	return arguments_end(&args, args.failed ? NULL : dom_download_new(to_pointer(client), key, &args.options));
}

jlong NATIVE(downloadRead, jlong download, jlong offset, jlong length)
{
	return to_address(dom_download_read(to_pointer(download), (uint64_t)offset, (uint64_t)length));
}

void NATIVE(downloadFree, jlong download)
{
	dom_download_free(to_pointer(download));
}
