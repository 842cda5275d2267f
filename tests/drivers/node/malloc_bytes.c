/* An addon whose only function returns the bytes that malloc has handed out. RSS is too noisy to show a small leak. */
#include <malloc.h>
#include <node_api.h>

static napi_value malloc_bytes(napi_env env, napi_callback_info info)
{
	const struct mallinfo2 heap = mallinfo2();
	napi_value bytes = NULL;

	(void)info;
	napi_create_int64(env, (int64_t)(heap.uordblks + heap.hblkhd), &bytes);
	return bytes;
}

NAPI_MODULE_INIT()
{
	napi_create_function(env, NULL, 0, malloc_bytes, NULL, &exports);
	return exports;
}
