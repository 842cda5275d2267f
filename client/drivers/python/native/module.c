/* The module's entry point, and conversions between Python objects and the types of domicile.h. */
#include "client/drivers/python/native/native.h"

static void close_client(dom_client *client)
{
	PyThreadState *thread = PyEval_SaveThread();

	dom_close(client);
	PyEval_RestoreThread(thread);
}

static void abort_upload(dom_upload *upload)
{
	dom_call_free(dom_upload_abort(upload));
}

/* Defines wrap_KIND() and to_KIND() for the type dom_KIND. */
#define CAPSULE(kind, name, release)                                                                                   \
	static void destroy_##kind(PyObject *capsule)                                                                  \
	{                                                                                                              \
		release(PyCapsule_GetPointer(capsule, name));                                                          \
	}                                                                                                              \
	PyObject *wrap_##kind(dom_##kind *object)                                                                      \
	{                                                                                                              \
		if (object == NULL)                                                                                    \
			return PyErr_NoMemory();                                                                       \
		PyObject *capsule = PyCapsule_New(object, name, destroy_##kind);                                       \
		if (capsule == NULL)                                                                                   \
			release(object);                                                                               \
		return capsule;                                                                                        \
	}                                                                                                              \
	int to_##kind(PyObject *capsule, void *out)                                                                    \
	{                                                                                                              \
		dom_##kind **object = out;                                                                             \
		*object = PyCapsule_GetPointer(capsule, name);                                                         \
		return *object != NULL;                                                                                \
	}

CAPSULE(call, CALL, dom_call_free)
CAPSULE(client, CLIENT, close_client)
CAPSULE(download, DOWNLOAD, dom_download_free)
CAPSULE(feed, FEED, dom_feed_free)
CAPSULE(session, SESSION, dom_session_free)
CAPSULE(upload, UPLOAD, abort_upload)
CAPSULE(watch, WATCH, dom_watch_free)

void disown(PyObject *capsule)
{
	PyCapsule_SetDestructor(capsule, NULL);
	PyCapsule_SetName(capsule, FREED);
}

int to_bytes(PyObject *object, void *bytes)
{
	char *data;
	Py_ssize_t size;

	if (PyBytes_AsStringAndSize(object, &data, &size) < 0)
		return 0;
	*(dom_bytes *)bytes = (dom_bytes){ data, (size_t)size };
	return 1;
}

/* Takes None, or the tuple of encode_options(), which has checked the ranges. */
int to_options(PyObject *object, void *options)
{
	dom_options *out = options;
	PyObject *session;

	*out = (dom_options)DOM_OPTIONS;
	if (object == Py_None)
		return 1;
	return PyArg_ParseTuple(object, "IIIOKLzzzzzz", &out->timeout_ms, &out->read, &out->staleness_max_ms, &session,
		       &out->ttl_ms, &out->expires_at_ms, &out->policy, &out->traceparent, &out->written_for,
		       &out->home, &out->read_for, &out->require_home) &&
	       (session == Py_None || to_session(session, &out->session));
}

PyObject *from_bytes(dom_bytes bytes)
{
	return PyBytes_FromStringAndSize(bytes.data, (Py_ssize_t)bytes.size);
}

/* A message may quote a binary key, or be cut off inside a character. */
PyObject *from_text(const char *text)
{
	return PyUnicode_DecodeUTF8(text, (Py_ssize_t)strlen(text), "backslashreplace");
}

/* Py_RETURN_NONE in the headers of Python 3.12 omits the reference that older versions need. */
PyObject *none(void)
{
	Py_IncRef(Py_None);
	return Py_None;
}

void append_or_clear(PyObject **list, PyObject *item)
{
	if (item == NULL || PyList_Append(*list, item) < 0)
		Py_CLEAR(*list);
	Py_XDECREF(item);
}

PyMODINIT_FUNC PyInit__native(void);
PyMODINIT_FUNC PyInit__native(void)
{
	static PyModuleDef definition = { PyModuleDef_HEAD_INIT, .m_name = "domicile._native" };
	PyObject *module = PyModule_Create(&definition);

	if (module == NULL)
		return NULL;
	if (PyModule_AddFunctions(module, call_functions) < 0 || PyModule_AddFunctions(module, client_functions) < 0 ||
		PyModule_AddFunctions(module, feed_functions) < 0 ||
		PyModule_AddFunctions(module, operation_functions) < 0 ||
		PyModule_AddFunctions(module, stream_functions) < 0 ||
		PyModule_AddStringConstant(module, "VERSION", DOMICILE_VERSION) < 0)
		Py_CLEAR(module);
	return module;
}
