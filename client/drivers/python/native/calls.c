/* Waits for calls, directly or through a completion queue, and reads their results. */
#include "client/drivers/python/native/native.h"

#include <poll.h>

enum { SIGNAL_CHECK_MS = 50, TAKE_MAX = 256 };

static bool wait_without_gil(dom_call *call)
{
	PyThreadState *thread = PyEval_SaveThread();
	const bool ended = dom_call_wait_for(call, SIGNAL_CHECK_MS);

	PyEval_RestoreThread(thread);
	return ended;
}

static PyObject *call_wait(PyObject *Py_UNUSED(module), PyObject *capsule)
{
	dom_call *call;

	if (!to_call(capsule, &call))
		return NULL;
	while (!dom_call_wait_for(call, 0) && !wait_without_gil(call))
		if (PyErr_CheckSignals() < 0)
			return NULL;
	return none();
}

/* The call was freed with the queue of a closed event loop, and never ends. Its task may still run cleanup code. */
static bool is_abandoned(PyObject *capsule)
{
	return PyCapsule_IsValid(capsule, FREED);
}

static PyObject *call_ended(PyObject *Py_UNUSED(module), PyObject *capsule)
{
	dom_call *call;

	if (is_abandoned(capsule))
		return PyBool_FromLong(false);
	return to_call(capsule, &call) ? PyBool_FromLong(dom_call_wait_for(call, 0)) : NULL;
}

static PyObject *call_cancel(PyObject *Py_UNUSED(module), PyObject *capsule)
{
	dom_call *call;

	if (is_abandoned(capsule))
		return none();
	if (!to_call(capsule, &call))
		return NULL;
	dom_call_cancel(call);
	return none();
}

static PyObject *call_status(PyObject *Py_UNUSED(module), PyObject *capsule)
{
	dom_call *call;

	return to_call(capsule, &call) ? PyLong_FromLong(dom_call_status(call)) : NULL;
}

static PyObject *call_value(PyObject *Py_UNUSED(module), PyObject *capsule)
{
	dom_call *call;

	if (!to_call(capsule, &call))
		return NULL;
	const bool succeeded = dom_call_wait_for(call, 0) && dom_call_status(call) == DOM_OK;
	return succeeded ? from_bytes(dom_call_value(call, 0)) : none();
}

static PyObject *from_flag(uint32_t flags, uint32_t flag)
{
	return PyBool_FromLong((flags & flag) != 0);
}

static PyObject *call_result(PyObject *Py_UNUSED(module), PyObject *capsule)
{
	dom_call *call;
	dom_result result;

	if (!to_call(capsule, &call))
		return NULL;
	dom_call_result(call, &result);
	return Py_BuildValue("iNNKNNNNNsNNNN", result.status, from_text(result.message),
		from_bytes(dom_call_key(call, 0)), (unsigned long long)result.version, from_text(result.served_by),
		from_flag(result.flags, DOM_RESULT_MORE), from_flag(result.flags, DOM_RESULT_GAP),
		from_flag(result.flags, DOM_RESULT_DEGRADED), from_flag(result.flags, DOM_RESULT_MAYBE_APPLIED),
		dom_subject_state_name(result.subject_state), from_text(result.home), from_text(result.destination),
		from_bytes(result.receipt), from_flag(result.flags, DOM_RESULT_SNAPSHOT));
}

static PyObject *from_row(const dom_call *call, const dom_row *row, PyObject *served_by)
{
	return Py_BuildValue("N(NNKKdNdO)", from_flag(row->flags, DOM_ROW_GONE), from_bytes(row->key),
		row->flags & DOM_ROW_LARGE ? none() : from_bytes(row->value), (unsigned long long)row->version,
		(unsigned long long)row->size, (double)row->written_us / 1e6,
		row->expires_ms != 0 ? PyFloat_FromDouble((double)row->expires_ms / 1e3) : none(),
		dom_call_staleness_ms(call) / 1e3, served_by);
}

static PyObject *call_rows(PyObject *Py_UNUSED(module), PyObject *capsule)
{
	dom_call *call;
	dom_row row;

	if (!to_call(capsule, &call))
		return NULL;
	PyObject *served_by = from_text(dom_call_served_by(call));
	PyObject *rows = served_by != NULL ? PyList_New(0) : NULL;
	for (size_t i = 0; rows != NULL && dom_call_read_rows(call, i, &row, 1) == 1; i++)
		append_or_clear(&rows, from_row(call, &row, served_by));
	Py_XDECREF(served_by);
	return rows;
}

PyObject *from_each_row(PyObject *capsule, PyObject *(*convert)(const dom_call *call, size_t row))
{
	dom_call *call;

	if (!to_call(capsule, &call))
		return NULL;
	PyObject *rows = PyList_New(0);
	for (size_t i = 0; rows != NULL && i < dom_call_rows(call); i++)
		append_or_clear(&rows, convert(call, i));
	return rows;
}

static PyObject *from_row_status(const dom_call *call, size_t row)
{
	const enum dom_status status = dom_call_row_status(call, row);

	return Py_BuildValue("iNN", status, from_text(dom_call_row_message(call, row)),
		PyBool_FromLong(dom_status_maybe_applied(status)));
}

static PyObject *call_row_statuses(PyObject *Py_UNUSED(module), PyObject *capsule)
{
	return from_each_row(capsule, from_row_status);
}

static PyObject *call_condition(PyObject *Py_UNUSED(module), PyObject *capsule)
{
	dom_call *call;

	return to_call(capsule, &call) ? from_bytes(dom_call_condition(call)) : NULL;
}

static PyObject *call_cursor(PyObject *Py_UNUSED(module), PyObject *capsule)
{
	dom_call *call;

	return to_call(capsule, &call) ? from_bytes(dom_call_cursor(call)) : NULL;
}

static PyObject *status_retryable(PyObject *Py_UNUSED(module), PyObject *args)
{
	enum dom_status status;

	return PyArg_ParseTuple(args, "I", &status) ? PyBool_FromLong(dom_status_retryable(status)) : NULL;
}

/* A queue's context is a dict whose keys are the calls that were added and not taken. It keeps their capsules from
 * freeing them while they belong to the queue. A call's tag is the address of its capsule. */
static void destroy_queue(PyObject *capsule)
{
	PyObject *calls = PyCapsule_GetContext(capsule), *call;

	for (Py_ssize_t position = 0; PyDict_Next(calls, &position, &call, NULL);)
		disown(call);
	dom_queue_free(PyCapsule_GetPointer(capsule, QUEUE));
	Py_DECREF(calls);
}

static PyObject *queue_new(PyObject *Py_UNUSED(module), PyObject *Py_UNUSED(args))
{
	dom_queue *queue = dom_queue_new();

	if (queue == NULL)
		return PyErr_SetFromErrno(PyExc_OSError);
	PyObject *calls = PyDict_New();
	PyObject *capsule = calls != NULL ? PyCapsule_New(queue, QUEUE, destroy_queue) : NULL;
	if (capsule == NULL) {
		Py_XDECREF(calls);
		dom_queue_free(queue);
		return NULL;
	}
	PyCapsule_SetContext(capsule, calls);
	return Py_BuildValue("Ni", capsule, dom_queue_fd(queue));
}

static PyObject *queue_add(PyObject *Py_UNUSED(module), PyObject *args)
{
	PyObject *queue_capsule, *call_capsule;
	dom_call *call;

	if (!PyArg_UnpackTuple(args, "queue_add", 2, 2, &queue_capsule, &call_capsule) || !to_call(call_capsule, &call))
		return NULL;
	dom_queue *queue = PyCapsule_GetPointer(queue_capsule, QUEUE);
	if (queue == NULL)
		return NULL;
	PyObject *calls = PyCapsule_GetContext(queue_capsule);
	if (PyDict_Contains(calls, call_capsule))
		return none();
	if (PyDict_SetItem(calls, call_capsule, Py_None) < 0)
		return NULL;
	if (!dom_queue_add(queue, call, (uintptr_t)call_capsule))
		PyDict_DelItem(calls, call_capsule);
	return none();
}

static PyObject *queue_take_calls(PyObject *Py_UNUSED(module), PyObject *capsule)
{
	dom_queue *queue = PyCapsule_GetPointer(capsule, QUEUE);
	dom_completion taken[TAKE_MAX];

	if (queue == NULL)
		return NULL;
	const Py_ssize_t count = (Py_ssize_t)dom_queue_take(queue, taken, TAKE_MAX, 0);
	PyObject *calls = PyList_New(count);
	for (Py_ssize_t i = 0; calls != NULL && i < count; i++) {
		PyObject *call = (PyObject *)(uintptr_t)taken[i].tag; /* NOLINT(performance-no-int-to-ptr) */

		Py_INCREF(call);
		PyList_SetItem(calls, i, call);
		PyDict_DelItem(PyCapsule_GetContext(capsule), call);
	}
	return calls;
}

static PyObject *queue_take_log(PyObject *Py_UNUSED(module), PyObject *capsule)
{
	dom_queue *queue = PyCapsule_GetPointer(capsule, QUEUE);
	dom_completion taken;

	if (queue == NULL)
		return NULL;
	if (dom_queue_take(queue, &taken, 1, 0) == 0)
		return none();
	PyObject *line = Py_BuildValue("iN", taken.log_level, from_text(dom_call_message(taken.call)));
	dom_call_free(taken.call);
	return line;
}

/* Blocks the thread itself, which select.poll() no longer does after monkey-patching. It may return early. */
static PyObject *queue_wait(PyObject *Py_UNUSED(module), PyObject *capsule)
{
	dom_queue *queue = PyCapsule_GetPointer(capsule, QUEUE);

	if (queue == NULL)
		return NULL;
	PyThreadState *thread = PyEval_SaveThread();
	poll(&(struct pollfd){ .fd = dom_queue_fd(queue), .events = POLLIN }, 1, -1);
	PyEval_RestoreThread(thread);
	return none();
}

static PyObject *queue_wake(PyObject *Py_UNUSED(module), PyObject *capsule)
{
	dom_queue *queue = PyCapsule_GetPointer(capsule, QUEUE);

	if (queue == NULL)
		return NULL;
	dom_queue_wake(queue);
	return none();
}

PyMethodDef call_functions[] = {
	{ "call_wait", call_wait, METH_O, NULL },
	{ "call_ended", call_ended, METH_O, NULL },
	{ "call_cancel", call_cancel, METH_O, NULL },
	{ "call_status", call_status, METH_O, NULL },
	{ "call_value", call_value, METH_O, NULL },
	{ "call_result", call_result, METH_O, NULL },
	{ "call_rows", call_rows, METH_O, NULL },
	{ "call_row_statuses", call_row_statuses, METH_O, NULL },
	{ "call_condition", call_condition, METH_O, NULL },
	{ "call_cursor", call_cursor, METH_O, NULL },
	{ "status_retryable", status_retryable, METH_VARARGS, NULL },
	{ "queue_new", queue_new, METH_NOARGS, NULL },
	{ "queue_add", queue_add, METH_VARARGS, NULL },
	{ "queue_take_calls", queue_take_calls, METH_O, NULL },
	{ "queue_take_log", queue_take_log, METH_O, NULL },
	{ "queue_wait", queue_wait, METH_O, NULL },
	{ "queue_wake", queue_wake, METH_O, NULL },
	{ 0 },
};
