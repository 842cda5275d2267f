/* Starts operations on keys and subjects. Each function returns a call without waiting. */
#include "client/drivers/python/native/native.h"

typedef dom_call *key_operation(dom_client *, dom_bytes key, const dom_options *);
typedef dom_call *pair_operation(dom_client *, dom_bytes, dom_bytes, const dom_options *);
typedef dom_call *range_operation(dom_client *, const dom_range *, const dom_options *);
typedef dom_call *home_operation(dom_client *, dom_bytes subject, const char *home, const dom_options *);

static PyObject *start_with_key(key_operation *start, PyObject *args)
{
	dom_client *client;
	dom_bytes key;
	dom_options options;

	if (!PyArg_ParseTuple(args, "O&O&O&", to_client, &client, to_bytes, &key, to_options, &options))
		return NULL;
	return wrap_call(start(client, key, &options));
}

static PyObject *start_with_pair(pair_operation *start, PyObject *args)
{
	dom_client *client;
	dom_bytes first, second;
	dom_options options;

	if (!PyArg_ParseTuple(
		    args, "O&O&O&O&", to_client, &client, to_bytes, &first, to_bytes, &second, to_options, &options))
		return NULL;
	return wrap_call(start(client, first, second, &options));
}

static PyObject *start_with_range(range_operation *start, PyObject *args)
{
	dom_client *client;
	dom_range range = { .size = sizeof(range) };
	int reverse, keys_only, index;
	dom_options options;

	if (!PyArg_ParseTuple(args, "O&(O&O&O&zppp)O&IO&", to_client, &client, to_bytes, &range.prefix, to_bytes,
		    &range.start, to_bytes, &range.end, &range.home, &reverse, &keys_only, &index, to_bytes,
		    &range.cursor, &range.limit, to_options, &options))
		return NULL;
	range.flags = (reverse ? DOM_RANGE_REVERSE : 0) | (keys_only ? DOM_RANGE_KEYS_ONLY : 0) |
		      (index ? DOM_RANGE_INDEX : 0);
	return wrap_call(start(client, &range, &options));
}

static PyObject *start_with_home(home_operation *start, PyObject *args)
{
	dom_client *client;
	dom_bytes subject;
	const char *home;
	dom_options options;

	if (!PyArg_ParseTuple(args, "O&O&zO&", to_client, &client, to_bytes, &subject, &home, to_options, &options))
		return NULL;
	return wrap_call(start(client, subject, home, &options));
}

static PyObject *get(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_key(dom_get, args);
}

/* The commonest call in one step. Returns None for what needs get(): another type of key, or a forked client. */
static PyObject *try_get(PyObject *Py_UNUSED(module), PyObject *args)
{
	PyObject *capsule, *object;
	dom_client *client;
	dom_bytes key;

	if (!PyArg_UnpackTuple(args, "try_get", 2, 2, &capsule, &object) || !to_client(capsule, &client))
		return NULL;
	const bool is_text = PyUnicode_CheckExact(object);
	if (!(is_text || PyBytes_CheckExact(object)) || dom_client_forked(client))
		return none();
	PyObject *bytes = is_text ? PyUnicode_AsUTF8String(object) : PyBytes_FromObject(object);
	PyObject *call = bytes != NULL && to_bytes(bytes, &key) ? wrap_call(dom_get(client, key, NULL)) : NULL;
	Py_XDECREF(bytes);
	return call;
}

static PyObject *delete_key(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_key(dom_delete, args);
}

static PyObject *put(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_pair(dom_put, args);
}

static PyObject *cas(PyObject *Py_UNUSED(module), PyObject *args)
{
	dom_client *client;
	dom_bytes key, value;
	unsigned long long version;
	dom_options options;

	if (!PyArg_ParseTuple(args, "O&O&KO&O&", to_client, &client, to_bytes, &key, &version, to_bytes, &value,
		    to_options, &options))
		return NULL;
	return wrap_call(dom_cas(client, key, version, value, &options));
}

static PyObject *add(PyObject *Py_UNUSED(module), PyObject *args)
{
	dom_client *client;
	dom_bytes key;
	long long amount, min, max;
	dom_options options;

	if (!PyArg_ParseTuple(
		    args, "O&O&LLLO&", to_client, &client, to_bytes, &key, &amount, &min, &max, to_options, &options))
		return NULL;
	return wrap_call(dom_add(client, key, amount, min, max, &options));
}

static PyObject *scan(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_range(dom_scan_range, args);
}

static PyObject *erase(PyObject *Py_UNUSED(module), PyObject *args)
{
	dom_client *client;
	dom_bytes key;
	int prefix, wait;
	dom_options options;

	if (!PyArg_ParseTuple(
		    args, "O&O&ppO&", to_client, &client, to_bytes, &key, &prefix, &wait, to_options, &options))
		return NULL;
	const unsigned flags = (prefix ? DOM_ERASE_PREFIX : 0) | (wait ? 0 : DOM_ERASE_NO_WAIT);
	return wrap_call(dom_erase(client, key, flags, &options));
}

/* Converts each item of a list. The caller frees the array. NULL: an exception is set. */
static void *to_array(PyObject *list, size_t item_size, int (*convert)(PyObject *, void *))
{
	const size_t count = (size_t)PyList_Size(list);
	char *array = calloc(count + 1, item_size);

	if (array == NULL)
		return PyErr_NoMemory();
	for (size_t i = 0; i < count; i++) {
		if (!convert(PyList_GetItem(list, (Py_ssize_t)i), array + i * item_size)) {
			free(array);
			return NULL;
		}
	}
	return array;
}

typedef dom_call *keys_operation(dom_client *, const dom_bytes *, size_t, const dom_options *);

static PyObject *start_with_keys(keys_operation *start, PyObject *args)
{
	dom_client *client;
	PyObject *list;
	dom_options options;

	if (!PyArg_ParseTuple(args, "O&O!O&", to_client, &client, &PyList_Type, &list, to_options, &options))
		return NULL;
	dom_bytes *keys = to_array(list, sizeof(*keys), to_bytes);
	if (keys == NULL)
		return NULL;
	dom_call *call = start(client, keys, (size_t)PyList_Size(list), &options);
	free(keys);
	return wrap_call(call);
}

static PyObject *get_many(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_keys(dom_get_many, args);
}

static PyObject *txn_read(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_keys(dom_txn_read, args);
}

static bool add_expectations(dom_txn *txn, PyObject *list)
{
	for (Py_ssize_t i = 0; i < PyList_Size(list); i++) {
		dom_bytes key;
		unsigned long long version;

		if (!PyArg_ParseTuple(PyList_GetItem(list, i), "O&K", to_bytes, &key, &version))
			return false;
		dom_txn_expect(txn, key, version);
	}
	return true;
}

/* A value of None deletes the key. A negative expiry time leaves the expiry to the commit's options. */
static bool add_writes(dom_txn *txn, PyObject *list)
{
	for (Py_ssize_t i = 0; i < PyList_Size(list); i++) {
		dom_bytes key, value;
		PyObject *object;
		long long expires_at_ms;

		if (!PyArg_ParseTuple(PyList_GetItem(list, i), "O&(OL)", to_bytes, &key, &object, &expires_at_ms))
			return false;
		if (object == Py_None)
			dom_txn_delete(txn, key);
		else if (!to_bytes(object, &value))
			return false;
		else if (expires_at_ms < 0)
			dom_txn_put(txn, key, value);
		else
			dom_txn_put_expiring(txn, key, value, expires_at_ms);
	}
	return true;
}

/* A negative expiry time deletes the alias. */
static bool add_aliases(dom_txn *txn, PyObject *list)
{
	for (Py_ssize_t i = 0; i < PyList_Size(list); i++) {
		dom_bytes alias, subject;
		long long expires_at_ms;

		if (!PyArg_ParseTuple(
			    PyList_GetItem(list, i), "(O&O&)L", to_bytes, &alias, to_bytes, &subject, &expires_at_ms))
			return false;
		if (expires_at_ms < 0)
			dom_txn_alias_delete(txn, alias, subject);
		else
			dom_txn_alias_set_expiring(txn, alias, subject, expires_at_ms);
	}
	return true;
}

static bool add_additions(dom_txn *txn, PyObject *list)
{
	for (Py_ssize_t i = 0; i < PyList_Size(list); i++) {
		dom_bytes key;
		long long amount, min, max;

		if (!PyArg_ParseTuple(PyList_GetItem(list, i), "O&LLL", to_bytes, &key, &amount, &min, &max))
			return false;
		dom_txn_add(txn, key, amount, min, max);
	}
	return true;
}

/* Builds a transaction from a _native.Steps. NULL: an exception is set. */
static dom_txn *build_txn(dom_client *client, PyObject *steps, bool *has_writes)
{
	PyObject *expectations, *writes, *additions, *aliases;
	dom_bytes ranges;

	if (!PyArg_ParseTuple(steps, "O!O&O!O!O!", &PyList_Type, &expectations, to_bytes, &ranges, &PyList_Type,
		    &writes, &PyList_Type, &additions, &PyList_Type, &aliases))
		return NULL;
	*has_writes = PyList_Size(writes) + PyList_Size(additions) + PyList_Size(aliases) > 0;
	dom_txn *txn = dom_txn_new(client);
	if (txn == NULL) {
		PyErr_NoMemory();
		return NULL;
	}
	if (ranges.size > 0)
		dom_txn_expect_range(txn, ranges);
	if (add_expectations(txn, expectations) && add_writes(txn, writes) && add_additions(txn, additions) &&
		add_aliases(txn, aliases))
		return txn;
	dom_txn_free(txn);
	return NULL;
}

/* A transaction without writes is only checked, and takes a read's options. */
static PyObject *commit(PyObject *Py_UNUSED(module), PyObject *args)
{
	dom_client *client;
	PyObject *steps;
	dom_options options;
	bool has_writes;

	if (!PyArg_ParseTuple(args, "O&O!O&", to_client, &client, &PyTuple_Type, &steps, to_options, &options))
		return NULL;
	dom_txn *txn = build_txn(client, steps, &has_writes);
	return txn != NULL ? wrap_call((has_writes ? dom_txn_commit : dom_txn_check)(txn, &options)) : NULL;
}

static PyObject *txn_snapshot(PyObject *Py_UNUSED(module), PyObject *args)
{
	dom_client *client;
	PyObject *steps;
	dom_options options;
	bool has_writes;

	if (!PyArg_ParseTuple(args, "O&O!O&", to_client, &client, &PyTuple_Type, &steps, to_options, &options))
		return NULL;
	dom_txn *txn = build_txn(client, steps, &has_writes);
	return txn != NULL ? wrap_call(dom_txn_snapshot(txn, &options)) : NULL;
}

static PyObject *txn_scan(PyObject *Py_UNUSED(module), PyObject *args)
{
	dom_client *client;
	PyObject *steps;
	dom_range range = { .size = sizeof(range) };
	int reverse, keys_only;
	dom_options options;
	bool has_writes;

	if (!PyArg_ParseTuple(args, "O&O!O&O&O&IppO&", to_client, &client, &PyTuple_Type, &steps, to_bytes,
		    &range.prefix, to_bytes, &range.start, to_bytes, &range.end, &range.limit, &reverse, &keys_only,
		    to_options, &options))
		return NULL;
	range.flags = (reverse ? DOM_RANGE_REVERSE : 0) | (keys_only ? DOM_RANGE_KEYS_ONLY : 0);
	dom_txn *txn = build_txn(client, steps, &has_writes);
	if (txn == NULL)
		return NULL;
	dom_call *call = dom_txn_scan(txn, &range, &options);
	dom_txn_free(txn);
	return wrap_call(call);
}

static int to_subject_home(PyObject *object, void *out)
{
	dom_subject_home *row = out;

	return PyArg_ParseTuple(object, "O&s", to_bytes, &row->subject, &row->policy);
}

static PyObject *subject_set_many(PyObject *Py_UNUSED(module), PyObject *args)
{
	dom_client *client;
	PyObject *list;
	dom_options options;

	if (!PyArg_ParseTuple(args, "O&O!O&", to_client, &client, &PyList_Type, &list, to_options, &options))
		return NULL;
	dom_subject_home *rows = to_array(list, sizeof(*rows), to_subject_home);
	if (rows == NULL)
		return NULL;
	dom_call *call = dom_subject_set_many(client, rows, (size_t)PyList_Size(list), &options);
	free(rows);
	return wrap_call(call);
}

static PyObject *subject_set(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_home(dom_subject_set, args);
}

static PyObject *subject_get(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_key(dom_subject_get, args);
}

static PyObject *subject_move(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_home(dom_subject_move, args);
}

static PyObject *subject_erase(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_key(dom_subject_erase, args);
}

static PyObject *subject_wait(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_key(dom_subject_wait, args);
}

static PyObject *subject_receipt(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_home(dom_subject_receipt, args);
}

static PyObject *subject_hold(PyObject *Py_UNUSED(module), PyObject *args)
{
	dom_client *client;
	dom_bytes subject;
	const char *reason;
	int preserve;
	long long until_ms;
	dom_options options;

	if (!PyArg_ParseTuple(args, "O&O&spLO&", to_client, &client, to_bytes, &subject, &reason, &preserve, &until_ms,
		    to_options, &options))
		return NULL;
	return wrap_call(
		dom_subject_hold(client, subject, reason, preserve ? DOM_HOLD_PRESERVE : 0, until_ms, &options));
}

static PyObject *subject_release(PyObject *Py_UNUSED(module), PyObject *args)
{
	dom_client *client;
	dom_bytes subject;
	unsigned long long id;
	dom_options options;

	if (!PyArg_ParseTuple(args, "O&O&KO&", to_client, &client, to_bytes, &subject, &id, to_options, &options))
		return NULL;
	return wrap_call(dom_subject_release(client, subject, id, &options));
}

static PyObject *subject_holds(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_key(dom_subject_holds, args);
}

static PyObject *subject_list(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_range(dom_subject_list, args);
}

static PyObject *subject_export(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_pair(dom_subject_export, args);
}

static PyObject *alias_set(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_pair(dom_alias_set, args);
}

static PyObject *alias_get(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_key(dom_alias_get, args);
}

static PyObject *alias_delete(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_key(dom_alias_delete, args);
}

static PyObject *alias_list(PyObject *Py_UNUSED(module), PyObject *args)
{
	return start_with_key(dom_alias_list, args);
}

PyMethodDef operation_functions[] = {
	{ "get", get, METH_VARARGS, NULL },
	{ "try_get", try_get, METH_VARARGS, NULL },
	{ "delete_key", delete_key, METH_VARARGS, NULL },
	{ "put", put, METH_VARARGS, NULL },
	{ "cas", cas, METH_VARARGS, NULL },
	{ "add", add, METH_VARARGS, NULL },
	{ "scan", scan, METH_VARARGS, NULL },
	{ "erase", erase, METH_VARARGS, NULL },
	{ "get_many", get_many, METH_VARARGS, NULL },
	{ "txn_read", txn_read, METH_VARARGS, NULL },
	{ "txn_snapshot", txn_snapshot, METH_VARARGS, NULL },
	{ "txn_scan", txn_scan, METH_VARARGS, NULL },
	{ "commit", commit, METH_VARARGS, NULL },
	{ "subject_set_many", subject_set_many, METH_VARARGS, NULL },
	{ "subject_set", subject_set, METH_VARARGS, NULL },
	{ "subject_get", subject_get, METH_VARARGS, NULL },
	{ "subject_move", subject_move, METH_VARARGS, NULL },
	{ "subject_erase", subject_erase, METH_VARARGS, NULL },
	{ "subject_wait", subject_wait, METH_VARARGS, NULL },
	{ "subject_receipt", subject_receipt, METH_VARARGS, NULL },
	{ "subject_hold", subject_hold, METH_VARARGS, NULL },
	{ "subject_release", subject_release, METH_VARARGS, NULL },
	{ "subject_holds", subject_holds, METH_VARARGS, NULL },
	{ "subject_list", subject_list, METH_VARARGS, NULL },
	{ "subject_export", subject_export, METH_VARARGS, NULL },
	{ "alias_set", alias_set, METH_VARARGS, NULL },
	{ "alias_get", alias_get, METH_VARARGS, NULL },
	{ "alias_delete", alias_delete, METH_VARARGS, NULL },
	{ "alias_list", alias_list, METH_VARARGS, NULL },
	{ 0 },
};
