/* domicile._native: the functions of domicile.h for Python, on the stable ABI. domicile/_native.pyi has their
 * signatures. Each C object lives in a capsule that frees it, so none can be freed while a function uses it.
 * Everything here runs with the GIL, and never on the library's thread. */
#ifndef DOMICILE_PYTHON_NATIVE_H
#define DOMICILE_PYTHON_NATIVE_H

#define Py_LIMITED_API 0x03090000
#include <Python.h>

#include "client/domicile.h"

/* Capsule names. */
#define CALL	 "domicile.call"
#define CLIENT	 "domicile.client"
#define DOWNLOAD "domicile.download"
#define FEED	 "domicile.feed"
#define FREED	 "domicile.freed"
#define QUEUE	 "domicile.queue"
#define SESSION	 "domicile.session"
#define UPLOAD	 "domicile.upload"
#define WATCH	 "domicile.watch"

/* These take ownership, also if they fail. A NULL object raises MemoryError. */
PyObject *wrap_call(dom_call *call);
PyObject *wrap_client(dom_client *client);
PyObject *wrap_download(dom_download *download);
PyObject *wrap_feed(dom_feed *feed);
PyObject *wrap_session(dom_session *session);
PyObject *wrap_upload(dom_upload *upload);
PyObject *wrap_watch(dom_watch *watch);
/* For a capsule whose object the library frees. Using it afterwards raises ValueError. */
void disown(PyObject *capsule);

/* Converters for the "O&" format. What they store is borrowed from the argument. */
int to_bytes(PyObject *object, void *bytes);
int to_call(PyObject *object, void *call);
int to_client(PyObject *object, void *client);
int to_download(PyObject *object, void *download);
int to_feed(PyObject *object, void *feed);
int to_options(PyObject *object, void *options);
int to_session(PyObject *object, void *session);
int to_upload(PyObject *object, void *upload);
int to_watch(PyObject *object, void *watch);

PyObject *from_bytes(dom_bytes bytes);
PyObject *from_text(const char *text);
/* A list with an item for each row of the call in `capsule`. */
PyObject *from_each_row(PyObject *capsule, PyObject *(*convert)(const dom_call *call, size_t row));
PyObject *none(void);
/* Steals `item`. If that is NULL or cannot be added, the list is released and set to NULL. */
void append_or_clear(PyObject **list, PyObject *item);

extern PyMethodDef call_functions[], client_functions[], feed_functions[], operation_functions[], stream_functions[];

#endif
