/* The functions that the addon exports, each a thin wrapper of domicile.h. lib/addon.d.ts has their signatures. There
 * is no global state, so any number of workers can load the addon. */
#include "client/drivers/node/addon/channel.h"
#include "client/drivers/node/addon/handles.h"

/* The arguments that all operations share. */
struct request {
	struct channel *channel;
	dom_client *client;
	dom_options options;
};

static dom_bytes next_bytes(struct arguments *args)
{
	return read_bytes(args, arguments_next(args));
}

static const char *next_text(struct arguments *args)
{
	return read_text(args, arguments_next(args));
}

static void *next_object(struct arguments *args, enum handle_kind kind)
{
	return handle_object(args, arguments_next(args), kind);
}

static dom_options next_options(struct arguments *args)
{
	napi_value given = arguments_next(args);
	dom_options options = DOM_OPTIONS;

	if (!is_given(args, given))
		return options;
	napi_value session = read_field(args, given, "session");
	options.session = is_given(args, session) ? handle_object(args, session, HANDLE_SESSION) : NULL;
	options.timeout_ms = read_uint32(args, read_field(args, given, "timeoutMs"));
	options.read = read_uint32(args, read_field(args, given, "read"));
	options.staleness_max_ms = read_uint32(args, read_field(args, given, "stalenessMaxMs"));
	options.policy = read_text(args, read_field(args, given, "policy"));
	options.ttl_ms = read_bigint(args, read_field(args, given, "ttlMs"));
	options.expires_at_ms = (int64_t)read_bigint(args, read_field(args, given, "expiresAt"));
	options.traceparent = read_text(args, read_field(args, given, "traceparent"));
	options.written_for = read_text(args, read_field(args, given, "writtenFor"));
	options.read_for = read_text(args, read_field(args, given, "readFor"));
	options.home = read_text(args, read_field(args, given, "home"));
	options.require_home = read_text(args, read_field(args, given, "requireHome"));
	return options;
}

static struct request next_request(struct arguments *args)
{
	struct channel *channel = channel_next(args);

	return (struct request){ channel, channel != NULL ? channel_client(channel) : NULL, next_options(args) };
}

/* Clients. */

static dom_call *start_connect(struct arguments *args, const struct request *request)
{
	napi_value given = arguments_next(args);
	dom_connect_options options = DOM_CONNECT_OPTIONS;

	options.endpoints = read_text(args, read_field(args, given, "endpoints"));
	options.region = read_text(args, read_field(args, given, "region"));
	options.ca_file = read_text(args, read_field(args, given, "caFile"));
	options.cert_file = read_text(args, read_field(args, given, "certFile"));
	options.key_file = read_text(args, read_field(args, given, "keyFile"));
	options.ca_pem = read_text(args, read_field(args, given, "ca"));
	options.cert_pem = read_text(args, read_field(args, given, "cert"));
	options.key_pem = read_text(args, read_field(args, given, "key"));
	options.connect_timeout_ms = read_uint32(args, read_field(args, given, "connectTimeoutMs"));
	options.timeout_ms = read_uint32(args, read_field(args, given, "timeoutMs"));
	options.in_flight_max = read_uint32(args, read_field(args, given, "inFlightMax"));
	options.flags = DOM_CONNECT_ENVIRONMENT | DOM_CONNECT_BACKLOG;
	if (read_uint32(args, read_field(args, given, "wait")))
		options.flags |= DOM_CONNECT_WAIT;
	return args->failed ? NULL : channel_connect(request->channel, &options);
}

static dom_call *start_renew(struct arguments *args, const struct request *request)
{
	const char *ca = next_text(args), *cert = next_text(args), *key = next_text(args);

	return args->failed ? NULL : dom_client_renew(request->client, ca, cert, key);
}

static napi_value client_stats(struct arguments *args)
{
	const struct channel *channel = channel_next(args);
	napi_value object;

	if (channel == NULL || channel_client(channel) == NULL)
		return NULL;
	const size_t count = dom_client_stats(channel_client(channel), NULL, 0);
	dom_stat *stats = arguments_allocate(args, count * sizeof(*stats));
	if (!arguments_check(args, napi_create_object(args->env, &object)))
		return NULL;
	dom_client_stats(channel_client(channel), stats, count);
	for (size_t i = 0; i < count; i++) {
		napi_value value = make_number(args->env, (int64_t)stats[i].value);

		arguments_check(args, napi_set_named_property(args->env, object, stats[i].name, value));
	}
	return object;
}

static napi_value keys_together(struct arguments *args)
{
	const struct channel *channel = channel_next(args);
	const dom_bytes a = next_bytes(args), b = next_bytes(args);

	return args->failed ? NULL : make_number(args->env, dom_keys_together(channel_client(channel), a, b));
}

static napi_value is_retryable(struct arguments *args)
{
	return make_number(args->env, dom_status_retryable(read_uint32(args, arguments_next(args))));
}

/* Keys. */

static dom_call *start_cas(struct arguments *args, const struct request *request)
{
	const dom_bytes key = next_bytes(args);
	const uint64_t version = read_bigint(args, arguments_next(args));
	const dom_bytes value = next_bytes(args);

	return args->failed ? NULL : dom_cas(request->client, key, version, value, &request->options);
}

/* The numbers are in two's complement. */
static dom_call *start_add(struct arguments *args, const struct request *request)
{
	const dom_bytes key = next_bytes(args);
	const int64_t amount = (int64_t)read_bigint(args, arguments_next(args));
	const int64_t min = (int64_t)read_bigint(args, arguments_next(args));
	const int64_t max = (int64_t)read_bigint(args, arguments_next(args));

	return args->failed ? NULL : dom_add(request->client, key, amount, min, max, &request->options);
}

static dom_range next_range(struct arguments *args)
{
	napi_value given = arguments_next(args);
	dom_range range = { .size = sizeof(range) };

	range.prefix = read_bytes(args, read_field(args, given, "prefix"));
	range.start = read_bytes(args, read_field(args, given, "start"));
	range.end = read_bytes(args, read_field(args, given, "end"));
	range.home = read_text(args, read_field(args, given, "home"));
	range.flags |= read_uint32(args, read_field(args, given, "reverse")) ? DOM_RANGE_REVERSE : 0;
	range.flags |= read_uint32(args, read_field(args, given, "keysOnly")) ? DOM_RANGE_KEYS_ONLY : 0;
	range.flags |= read_uint32(args, read_field(args, given, "index")) ? DOM_RANGE_INDEX : 0;
	range.cursor = next_bytes(args);
	range.limit = read_uint32(args, arguments_next(args));
	return range;
}

static dom_call *start_scan(struct arguments *args, const struct request *request)
{
	const dom_range range = next_range(args);

	return args->failed ? NULL : dom_scan_range(request->client, &range, &request->options);
}

static dom_call *start_subject_list(struct arguments *args, const struct request *request)
{
	const dom_range range = next_range(args);

	return args->failed ? NULL : dom_subject_list(request->client, &range, &request->options);
}

static dom_call *start_erase(struct arguments *args, const struct request *request)
{
	const dom_bytes key = next_bytes(args);
	const unsigned prefix = read_uint32(args, arguments_next(args)) ? DOM_ERASE_PREFIX : 0;
	const unsigned no_wait = read_uint32(args, arguments_next(args)) ? 0 : DOM_ERASE_NO_WAIT;

	return args->failed ? NULL : dom_erase(request->client, key, prefix | no_wait, &request->options);
}

static dom_call *start_subject_hold(struct arguments *args, const struct request *request)
{
	const dom_bytes subject = next_bytes(args);
	const char *reason = next_text(args);
	const unsigned flags = read_uint32(args, arguments_next(args)) ? DOM_HOLD_PRESERVE : 0;
	const int64_t until_ms = (int64_t)read_bigint(args, arguments_next(args));

	return args->failed ? NULL
			    : dom_subject_hold(request->client, subject, reason, flags, until_ms, &request->options);
}

static dom_call *start_subject_release(struct arguments *args, const struct request *request)
{
	const dom_bytes subject = next_bytes(args);
	const uint64_t id = read_bigint(args, arguments_next(args));

	return args->failed ? NULL : dom_subject_release(request->client, subject, id, &request->options);
}

typedef dom_call *keys_operation(dom_client *, const dom_bytes *, size_t, const dom_options *);

static dom_call *start_with_keys(keys_operation *start, struct arguments *args, const struct request *request)
{
	napi_value list = arguments_next(args);
	const uint32_t count = read_length(args, list);
	dom_bytes *keys = arguments_allocate(args, count * sizeof(*keys));

	for (uint32_t i = 0; i < count && !args->failed; i++)
		keys[i] = read_bytes(args, read_element(args, list, i));
	return args->failed ? NULL : start(request->client, keys, count, &request->options);
}

static dom_call *start_get_many(struct arguments *args, const struct request *request)
{
	return start_with_keys(dom_get_many, args, request);
}

static dom_call *start_txn_read(struct arguments *args, const struct request *request)
{
	return start_with_keys(dom_txn_read, args, request);
}

static dom_call *start_subject_set_many(struct arguments *args, const struct request *request)
{
	napi_value list = arguments_next(args);
	const uint32_t count = read_length(args, list);
	dom_subject_home *rows = arguments_allocate(args, count * sizeof(*rows));

	for (uint32_t i = 0; i < count && !args->failed; i++) {
		napi_value pair = read_element(args, list, i);

		rows[i].subject = read_bytes(args, read_element(args, pair, 0));
		rows[i].policy = read_text(args, read_element(args, pair, 1));
	}
	return args->failed ? NULL : dom_subject_set_many(request->client, rows, count, &request->options);
}

/* Transactions. */

/* The numbers are in two's complement. */
static void add_addition(struct arguments *args, dom_txn *txn, dom_bytes key, napi_value addition)
{
	int64_t numbers[3];

	for (uint32_t i = 0; i < 3; i++)
		numbers[i] = (int64_t)read_bigint(args, read_element(args, addition, i));
	if (!args->failed)
		dom_txn_add(txn, key, numbers[0], numbers[1], numbers[2]);
}

static void add_step(struct arguments *args, dom_txn *txn, napi_value step)
{
	napi_value version = read_field(args, step, "version"), value = read_field(args, step, "value");
	napi_value expiry = read_field(args, step, "expiresAt"), claim = read_field(args, step, "claim");
	napi_value addition = read_field(args, step, "addition"), condition = read_field(args, step, "condition");
	const dom_bytes key = read_bytes(args, read_field(args, step, "key")), bytes = read_bytes(args, value);

	if (args->failed)
		return;
	if (read_uint32(args, claim))
		dom_txn_alias_set_expiring(txn, key, bytes, (int64_t)read_bigint(args, expiry));
	else if (is_given(args, claim))
		dom_txn_alias_delete(txn, key, bytes);
	else if (is_given(args, version))
		dom_txn_expect(txn, key, read_bigint(args, version));
	else if (is_given(args, condition))
		dom_txn_expect_range(txn, read_bytes(args, condition));
	else if (is_given(args, addition))
		add_addition(args, txn, key, addition);
	else if (!is_given(args, value))
		dom_txn_delete(txn, key);
	else if (is_given(args, expiry))
		dom_txn_put_expiring(txn, key, bytes, (int64_t)read_bigint(args, expiry));
	else
		dom_txn_put(txn, key, bytes);
}

/* Builds a transaction from an array of steps. NULL: no memory, or the arguments have failed. */
static dom_txn *next_txn(struct arguments *args, const struct request *request)
{
	napi_value steps = arguments_next(args);
	const uint32_t count = read_length(args, steps);
	dom_txn *txn = dom_txn_new(request->client);

	if (txn == NULL)
		return NULL;
	for (uint32_t i = 0; i < count && !args->failed; i++)
		add_step(args, txn, read_element(args, steps, i));
	if (!args->failed)
		return txn;
	dom_txn_free(txn);
	return NULL;
}

static dom_call *start_commit(struct arguments *args, const struct request *request)
{
	dom_txn *txn = next_txn(args, request);

	return txn != NULL ? dom_txn_commit(txn, &request->options) : NULL;
}

static dom_call *start_txn_check(struct arguments *args, const struct request *request)
{
	dom_txn *txn = next_txn(args, request);

	return txn != NULL ? dom_txn_check(txn, &request->options) : NULL;
}

static dom_call *start_txn_snapshot(struct arguments *args, const struct request *request)
{
	dom_txn *txn = next_txn(args, request);

	return txn != NULL ? dom_txn_snapshot(txn, &request->options) : NULL;
}

static dom_call *start_txn_scan(struct arguments *args, const struct request *request)
{
	const dom_range range = next_range(args);
	dom_txn *txn = next_txn(args, request);
	dom_call *call = txn != NULL ? dom_txn_scan(txn, &range, &request->options) : NULL;

	dom_txn_free(txn);
	return call;
}

/* Sessions and watches. */

static napi_value session_new(struct arguments *args)
{
	return handle_new(args, HANDLE_SESSION, dom_session_new((dom_bytes){ NULL, 0 }));
}

static napi_value session_import(struct arguments *args)
{
	dom_session *session = next_object(args, HANDLE_SESSION);
	const dom_bytes token = next_bytes(args);
	char message[DOM_MESSAGE_SIZE];

	if (args->failed)
		return NULL;
	const enum dom_status status = dom_session_import(session, token, message);
	if (status != DOM_OK)
		arguments_fail(args, status, message);
	return NULL;
}

static napi_value session_export(struct arguments *args)
{
	const dom_session *session = next_object(args, HANDLE_SESSION);

	/* Open calls can make the token grow between two attempts. */
	for (size_t capacity = 256;;) {
		void *token = arguments_allocate(args, capacity);

		if (args->failed)
			return NULL;
		const size_t size = dom_session_export(session, token, capacity);
		if (size == 0) {
			arguments_fail(args, DOM_NO_MEMORY, "the session ran out of memory");
			return NULL;
		}
		if (size <= capacity)
			return make_buffer(args->env, (dom_bytes){ token, size });
		capacity = size;
	}
}

static napi_value watch_new(struct arguments *args)
{
	const struct channel *channel = channel_next(args);
	const dom_bytes prefix = next_bytes(args), token = next_bytes(args);
	const char *home = next_text(args);

	if (args->failed)
		return NULL;
	return handle_new(args, HANDLE_WATCH, dom_watch_new_in(channel_client(channel), prefix, home, token));
}

static dom_call *start_watch_next(struct arguments *args, const struct request *request)
{
	dom_watch *watch = next_object(args, HANDLE_WATCH);

	return args->failed ? NULL : dom_watch_next(watch, &request->options);
}

static napi_value watch_token(struct arguments *args)
{
	const dom_watch *watch = next_object(args, HANDLE_WATCH);

	return args->failed ? NULL : make_buffer(args->env, dom_watch_token(watch));
}

/* Feeds. */

static dom_call *start_feed_create(struct arguments *args, const struct request *request)
{
	const char *name = next_text(args);
	const dom_bytes prefix = next_bytes(args);
	const unsigned flags = read_uint32(args, arguments_next(args)) ? DOM_FEED_EXISTING : 0;
	const uint64_t max_bytes = read_bigint(args, arguments_next(args));

	return args->failed ? NULL
			    : dom_feed_create(request->client, name, prefix, flags, max_bytes, &request->options);
}

static dom_call *start_feed_delete(struct arguments *args, const struct request *request)
{
	const char *name = next_text(args);

	return args->failed ? NULL : dom_feed_delete(request->client, name, &request->options);
}

static dom_call *start_feed_list(struct arguments *args, const struct request *request)
{
	return args->failed ? NULL : dom_feed_list(request->client, &request->options);
}

static napi_value feed_new(struct arguments *args)
{
	const struct channel *channel = channel_next(args);
	const char *name = next_text(args);

	return args->failed ? NULL : handle_new(args, HANDLE_FEED, dom_feed_new(channel_client(channel), name));
}

static napi_value feed_rewind(struct arguments *args)
{
	dom_feed *feed = next_object(args, HANDLE_FEED);

	if (!args->failed)
		dom_feed_rewind(feed);
	return NULL;
}

static napi_value feed_generation(struct arguments *args)
{
	const dom_feed *feed = next_object(args, HANDLE_FEED);

	return args->failed ? NULL : make_bigint(args->env, dom_feed_generation(feed));
}

static dom_call *start_feed_next(struct arguments *args, const struct request *request)
{
	dom_feed *feed = next_object(args, HANDLE_FEED);

	return args->failed ? NULL : dom_feed_next(feed, &request->options);
}

static dom_call *start_feed_ack(struct arguments *args, const struct request *request)
{
	dom_feed *feed = next_object(args, HANDLE_FEED);

	return args->failed ? NULL : dom_feed_ack(feed, &request->options);
}

/* Streams. */

static napi_value upload_new(struct arguments *args)
{
	const struct request request = next_request(args);
	const dom_bytes key = next_bytes(args);
	napi_value expected = arguments_next(args);
	const uint64_t version = read_bigint(args, expected);
	const uint32_t idle_timeout_ms = read_uint32(args, arguments_next(args));
	dom_upload *upload = args->failed ? NULL : dom_upload_new(request.client, key, &request.options);

	if (upload != NULL) {
		dom_upload_set_idle_timeout(upload, idle_timeout_ms);
		if (is_given(args, expected))
			dom_upload_expect(upload, version);
	}
	return handle_new(args, HANDLE_UPLOAD, upload);
}

static dom_call *start_upload_write(struct arguments *args, const struct request *request)
{
	dom_upload *upload = next_object(args, HANDLE_UPLOAD);
	const dom_bytes data = next_bytes(args);

	(void)request;
	return args->failed ? NULL : dom_upload_write(upload, data);
}

static dom_call *start_upload_commit(struct arguments *args, const struct request *request)
{
	dom_upload *upload = handle_take(args, arguments_next(args), HANDLE_UPLOAD);

	(void)request;
	return args->failed ? NULL : dom_upload_commit(upload);
}

static napi_value download_new(struct arguments *args)
{
	const struct request request = next_request(args);
	const dom_bytes key = next_bytes(args);

	if (args->failed)
		return NULL;
	return handle_new(args, HANDLE_DOWNLOAD, dom_download_new(request.client, key, &request.options));
}

static dom_call *start_download_read(struct arguments *args, const struct request *request)
{
	dom_download *download = next_object(args, HANDLE_DOWNLOAD);
	const uint64_t offset = read_bigint(args, arguments_next(args));
	const uint64_t length = read_bigint(args, arguments_next(args));

	(void)request;
	return args->failed ? NULL : dom_download_read(download, offset, length);
}

/* Exports. */

/* One of the function pointers is set. `run` returns its result; the others start a call. */
static const struct function {
	const char *name;
	napi_value (*run)(struct arguments *args);
	dom_call *(*start)(struct arguments *args, const struct request *request);
	dom_call *(*with_key)(dom_client *client, dom_bytes key, const dom_options *options);
	dom_call *(*with_pair)(dom_client *client, dom_bytes key, dom_bytes second, const dom_options *options);
	dom_call *(*with_policy)(dom_client *client, dom_bytes key, const char *policy, const dom_options *options);
	enum result_form form;
} functions[] = {
	{ "open", .run = channel_open },
	{ "take", .run = channel_take },
	{ "cancel", .run = channel_cancel },
	{ "shutdown", .run = channel_shutdown },
	{ "release", .run = channel_release },
	{ "stats", .run = client_stats },
	{ "keysTogether", .run = keys_together },
	{ "isRetryable", .run = is_retryable },
	{ "sessionNew", .run = session_new },
	{ "sessionImport", .run = session_import },
	{ "sessionExport", .run = session_export },
	{ "watchNew", .run = watch_new },
	{ "watchToken", .run = watch_token },
	{ "feedNew", .run = feed_new },
	{ "feedRewind", .run = feed_rewind },
	{ "feedGeneration", .run = feed_generation },
	{ "uploadNew", .run = upload_new },
	{ "downloadNew", .run = download_new },
	{ "free", .run = handle_free },
	{ "connect", .start = start_connect },
	{ "renew", .start = start_renew },
	{ "getValue", .with_key = dom_get, .form = RESULT_VALUE },
	{ "get", .with_key = dom_get },
	{ "getMany", .start = start_get_many },
	{ "txnRead", .start = start_txn_read },
	{ "txnCheck", .start = start_txn_check },
	{ "txnScan", .start = start_txn_scan },
	{ "txnSnapshot", .start = start_txn_snapshot },
	{ "put", .with_pair = dom_put },
	{ "cas", .start = start_cas },
	{ "add", .start = start_add },
	{ "delete", .with_key = dom_delete },
	{ "scan", .start = start_scan },
	{ "erase", .start = start_erase },
	{ "commit", .start = start_commit },
	{ "watchNext", .start = start_watch_next },
	{ "uploadWrite", .start = start_upload_write },
	{ "uploadCommit", .start = start_upload_commit },
	{ "downloadRead", .start = start_download_read },
	{ "subjectSet", .with_policy = dom_subject_set },
	{ "subjectSetMany", .start = start_subject_set_many, .form = RESULT_STATUSES },
	{ "subjectGet", .with_key = dom_subject_get },
	{ "subjectMove", .with_policy = dom_subject_move },
	{ "subjectErase", .with_key = dom_subject_erase },
	{ "subjectWait", .with_key = dom_subject_wait },
	{ "subjectReceipt", .with_policy = dom_subject_receipt },
	{ "subjectHold", .start = start_subject_hold },
	{ "subjectRelease", .start = start_subject_release },
	{ "subjectHolds", .with_key = dom_subject_holds },
	{ "subjectList", .start = start_subject_list },
	{ "subjectExport", .with_pair = dom_subject_export },
	{ "aliasSet", .with_pair = dom_alias_set },
	{ "aliasGet", .with_key = dom_alias_get },
	{ "aliasDelete", .with_key = dom_alias_delete },
	{ "aliasList", .with_key = dom_alias_list },
	{ "feedCreate", .start = start_feed_create },
	{ "feedDelete", .start = start_feed_delete },
	{ "feedList", .start = start_feed_list },
	{ "feedNext", .start = start_feed_next },
	{ "feedAck", .start = start_feed_ack },
};

static dom_call *start_call(struct arguments *args, const struct function *function, const struct request *request)
{
	if (function->start != NULL)
		return function->start(args, request);
	const dom_bytes key = next_bytes(args);
	if (function->with_key != NULL)
		return args->failed ? NULL : function->with_key(request->client, key, &request->options);
	if (function->with_pair != NULL) {
		const dom_bytes second = next_bytes(args);

		return args->failed ? NULL : function->with_pair(request->client, key, second, &request->options);
	}
	const char *policy = next_text(args);
	return args->failed ? NULL : function->with_policy(request->client, key, policy, &request->options);
}

static void start_operation(struct arguments *args, const struct function *function)
{
	const struct request request = next_request(args);
	const uint32_t id = read_uint32(args, arguments_next(args));

	if (args->failed)
		return;
	dom_call *call = channel_reserve(request.channel, id) ? start_call(args, function, &request) : NULL;
	if (call != NULL)
		channel_track(request.channel, id, call, function->form);
	else
		arguments_fail(args, DOM_NO_MEMORY, "out of memory for the call");
}

static napi_value dispatch(napi_env env, napi_callback_info info)
{
	struct arguments args;
	const struct function *function = arguments_begin(&args, env, info);
	napi_value result = NULL;

	if (args.failed)
		return NULL;
	if (function->run != NULL)
		result = function->run(&args);
	else
		start_operation(&args, function);
	arguments_end(&args);
	return result;
}

NAPI_MODULE_INIT()
{
	for (size_t i = 0; i < sizeof(functions) / sizeof(*functions); i++) {
		const napi_property_descriptor property = {
			.utf8name = functions[i].name,
			.method = dispatch,
			.attributes = napi_enumerable,
			.data = (void *)&functions[i],
		};

		if (napi_define_properties(env, exports, 1, &property) != napi_ok)
			return NULL;
	}
	return exports;
}
