/* `vault:` keys, in the transit engine of Vault or OpenBao. Neither proxies nor redirects are followed, so the token
 * goes only to the configured host.
 *
 * A refusal locks data, so it must come from Vault and be about the key: one of its messages about a key, or status 403
 * for a token that is valid. Everything else is an outage, including an expired token and a proxy's error page. */
#define _GNU_SOURCE
#include <curl/curl.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "server/daemon/encryption/call.h"
#include "storage/curl_dial.h"
#include "storage/curl_trust.h"

#define TOKEN_HEADER "X-Vault-Token: "

enum {
	TOKEN_MAX = 8192,
	REPLY_MAX = 64 << 10,
	CONNECT_TIMEOUT_S = 5,
	LOOKUP_TIMEOUT_MS = 8000, /* Less than a key call may take, so that its error names DNS. */
	POLL_MS = 50,
	QUOTE_MIN = 12, /* A message that shares this many consecutive bytes with a secret quotes it. */
};

struct exchange {
	struct key_call *call;
	const char *token_path;
	char token_file[TOKEN_MAX];
	struct bytes token; /* In `token_file`. */
	char token_header[sizeof(TOKEN_HEADER) + TOKEN_MAX], namespace_header[KEY_NAME_MAX + 32];
	char url[4 * KEY_NAME_MAX];
	char plaintext[2 * CIPHER_SECRET_SIZE]; /* The secret to wrap, in base64. */
	char body[WRAPPED_SECRET_MAX + 32];
	char reply[REPLY_MAX];
	size_t reply_size;
	long http_status;
	char failure[CURL_ERROR_SIZE];
};

static const char *own_or(const char *own, const char *shared)
{
	return own[0] != '\0' ? own : shared;
}

/* Such text needs no escaping in a header or a JSON string. */
static bool is_word(struct bytes text)
{
	const uint8_t *bytes = text.data;

	for (size_t i = 0; i < text.size; i++)
		if (bytes[i] <= ' ' || bytes[i] > '~' || bytes[i] == '"' || bytes[i] == '\\')
			return false;
	return text.size > 0;
}

static bool is_ciphertext(struct bytes text)
{
	return is_word(text) && memchr(text.data, ':', text.size) != NULL;
}

static enum status prepare(struct exchange *exchange)
{
	struct key_call *call = exchange->call;
	const struct vault_key_name *name = &call->name.vault;
	const char *path = own_or(name->token_file, call->vault.token_file);
	const char *namespace = own_or(name->namespace, call->vault.namespace);
	size_t size;

	exchange->token_path = path;
	if (key_call_read_secret(call, SECRET_TOKEN_FILE, path, exchange->token_file, TOKEN_MAX, &size) != STATUS_OK)
		return STATUS_CANNOT_CONNECT;
	exchange->token = key_text_trim(bytes_of(exchange->token_file, size));
	if (!is_word(exchange->token))
		return key_call_fail(call, STATUS_CANNOT_CONNECT,
			"the Vault token file %s must hold the token and nothing else", path);
	snprintf(exchange->token_header, sizeof(exchange->token_header), TOKEN_HEADER "%.*s", (int)exchange->token.size,
		(const char *)exchange->token.data);
	/* libcurl omits a header that has no value. */
	snprintf(exchange->namespace_header, sizeof(exchange->namespace_header), "X-Vault-Namespace:%s%s",
		namespace[0] != '\0' ? " " : "", namespace);
	snprintf(exchange->url, sizeof(exchange->url), "%s/v1/%s/%s/%s", name->origin, name->mount,
		call->wrapping ? "encrypt" : "decrypt", name->key);
	if (call->wrapping) {
		base64_encode(exchange->plaintext, sizeof(exchange->plaintext), key_call_secret(call));
		snprintf(exchange->body, sizeof(exchange->body), "{\"plaintext\":\"%s\"}", exchange->plaintext);
	} else if (is_ciphertext(bytes_of(call->wrapped, call->wrapped_size))) {
		snprintf(exchange->body, sizeof(exchange->body), "{\"ciphertext\":\"%.*s\"}", (int)call->wrapped_size,
			(const char *)call->wrapped);
	} else {
		return key_call_fail(call, STATUS_DENIED, "the wrapped key is not a ciphertext of Vault");
	}
	return STATUS_OK;
}

static size_t on_receive(char *data, size_t size, size_t count, void *arg)
{
	struct exchange *exchange = arg;

	size *= count;
	if (size > sizeof(exchange->reply) - exchange->reply_size)
		return 0;
	memcpy(exchange->reply + exchange->reply_size, data, size);
	exchange->reply_size += size;
	return size;
}

/* curl_easy_perform() would notice a cancellation only once a second. */
static CURLcode transfer(CURL *curl, void *arg)
{
	const struct key_call *call = arg;
	CURLM *multi = curl_multi_init();
	CURLcode code = CURLE_FAILED_INIT;
	int running, queued;

	if (multi && curl_multi_add_handle(multi, curl) == CURLM_OK) {
		while (!call->cancelled && curl_multi_perform(multi, &running) == CURLM_OK && running > 0)
			curl_multi_poll(multi, NULL, 0, POLL_MS, NULL);
		const CURLMsg *message = curl_multi_info_read(multi, &queued);

		code = message ? message->data.result : CURLE_ABORTED_BY_CALLBACK;
		curl_multi_remove_handle(multi, curl);
	}
	curl_multi_cleanup(multi);
	return code;
}

static bool is_cancelled(void *arg)
{
	return ((const struct key_call *)arg)->cancelled;
}

#define SET(option, value) (curl_easy_setopt(curl, CURLOPT_##option, value) == CURLE_OK)

/* A POST, or a GET if `body` is NULL. */
static enum status send_request(struct exchange *exchange, const char *body)
{
	struct key_call *call = exchange->call;
	const char *ca_file = own_or(call->name.vault.ca_file, call->vault.ca_file);
	char type_header[] = "Content-Type: application/json", request_header[] = "X-Vault-Request: true";
	/* Built in place, because curl_slist_append() would leave a copy of the token on the heap. */
	struct curl_slist headers[] = { { exchange->token_header, &headers[1] },
		{ exchange->namespace_header, &headers[2] }, { type_header, &headers[3] }, { request_header, NULL } };

	exchange->reply_size = 0;
	if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
		return key_call_fail(call, STATUS_CANNOT_CONNECT, "cannot initialize libcurl");
	CURL *curl = curl_easy_init();
	const bool ready = curl && SET(URL, exchange->url) && SET(PROTOCOLS_STR, "http,https") && SET(PROXY, "") &&
			   SET(NOSIGNAL, 1L) && SET(USERAGENT, "domicile/" DOMICILE_VERSION) &&
			   SET(CONNECTTIMEOUT, (long)CONNECT_TIMEOUT_S) && SET(ERRORBUFFER, exchange->failure) &&
			   SET(HTTPHEADER, headers) && (!body || SET(POSTFIELDS, body)) &&
			   SET(WRITEFUNCTION, on_receive) && SET(WRITEDATA, exchange) &&
			   (ca_file[0] == '\0' || curl_trust_only(curl, ca_file));
	const struct curl_dial dial = { .curl = curl,
		.url = exchange->url,
		.failure = exchange->failure,
		.lookup_timeout_ms = LOOKUP_TIMEOUT_MS,
		.perform = transfer,
		.is_cancelled = is_cancelled,
		.arg = call };
	const CURLcode code = ready ? curl_dial_perform(&dial) : CURLE_FAILED_INIT;
	const char *why = own_or(exchange->failure, curl_easy_strerror(code));
	enum status status = STATUS_OK;

	if (code == CURLE_OK)
		curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &exchange->http_status);
	else if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE)
		status = key_call_fail(call, STATUS_CANNOT_CONNECT,
			"cannot verify Vault: %.170s; for a private CA, set encryption.vault_ca", why);
	else
		status = key_call_fail(call, STATUS_CANNOT_CONNECT, "cannot reach Vault: %s", why);
	curl_easy_cleanup(curl);
	curl_global_cleanup();
	return status;
}

static bool quotes(const char *text, struct bytes secret)
{
	const size_t quote = secret.size < QUOTE_MIN ? secret.size : QUOTE_MIN;

	for (size_t at = 0, size = strlen(text); quote > 0 && at + quote <= size; at++)
		if (memmem(secret.data, secret.size, text + at, quote))
			return true;
	return false;
}

/* A version that is "too new" is not listed, because a replica that lags behind a rotation says that too. */
static bool is_about_key(long http, const char *text)
{
	static const struct {
		long http;
		const char *words;
	} statements[] = {
		{ 400, "encryption key not found" }, { 400, "disallowed by policy (too old)" },
		{ 400, "message authentication failed" }, /* Another key has its name. */
		{ 400, "soft-deleted key" },		  /* OpenBao. */
		{ 404, "no handler for route" },	  /* The engine was disabled, which deletes its keys. */
	};

	for (size_t i = 0; i < sizeof(statements) / sizeof(statements[0]); i++)
		if (http == statements[i].http && strstr(text, statements[i].words))
			return true;
	return false;
}

/* Vault answers 403 both if a policy denies the key and if the token has expired. Only releases from 1.17 on say which,
 * so this asks with the same token. The first path needs the `default` policy. The second accepts any valid token, but
 * also a request that has lost its token in a proxy. Vault denies such a request without a list of the errors that
 * "occurred", so the second path counts only after such a list.
 * DENIED if the token is proven valid. Replaces the reply. */
static enum status check_token(struct exchange *exchange, const char *denial)
{
	static const char *const paths[] = { "auth/token/lookup-self", "sys/internal/ui/mounts" };
	struct key_call *call = exchange->call;
	const bool known_invalid = strstr(denial, "invalid token") != NULL;
	const size_t path_count = strstr(denial, "occurred") != NULL ? 2 : 1;

	for (size_t i = 0; i < path_count && !known_invalid && exchange->http_status == 403; i++) {
		snprintf(exchange->url, sizeof(exchange->url), "%s/v1/%s", call->name.vault.origin, paths[i]);
		if (send_request(exchange, NULL) != STATUS_OK)
			return STATUS_CANNOT_CONNECT;
	}
	/* Not parsed, because that would leave a copy of the token on the heap. */
	if (exchange->http_status == 200 &&
		memmem(exchange->reply, exchange->reply_size, "\"data\"", strlen("\"data\"")))
		return key_call_fail(call, STATUS_DENIED, "Vault refuses (HTTP 403): %s", denial);
	if (exchange->http_status != 403)
		return key_call_fail(call, STATUS_CANNOT_CONNECT,
			"Vault denies access, but does not tell whether the token is valid (HTTP %ld)",
			exchange->http_status);
	return key_call_fail(call, STATUS_CANNOT_CONNECT,
		"Vault does not accept the token in %s (HTTP 403); check that Vault Agent has logged in: %s",
		exchange->token_path, denial);
}

static enum status take_error(struct exchange *exchange, const json_t *reply)
{
	const long http = exchange->http_status;
	const json_t *errors = json_object_get(reply, "errors");
	const char *text = json_string_value(json_array_get(errors, 0));
	const bool refused = text && is_about_key(http, text);

	if (http / 100 == 3)
		text = "redirects are not followed; use the active node's address, or enable request forwarding";
	else if (!text)
		text = json_is_array(errors) ? "no reason given" : "the reply is not from the transit engine";
	else if (quotes(text, exchange->token) || quotes(text, bytes_text(exchange->plaintext)))
		text = "[withheld, because it quotes a secret]";
	if (http == 403 && json_is_array(errors))
		return check_token(exchange, text);
	return key_call_fail(exchange->call, refused ? STATUS_DENIED : STATUS_CANNOT_CONNECT, "Vault %s (HTTP %ld): %s",
		refused ? "refuses" : "is unavailable", http, text);
}

static bool take_data(struct key_call *call, const json_t *data)
{
	const json_t *field = json_object_get(data, call->wrapping ? "ciphertext" : "plaintext");
	const struct bytes text = bytes_of(json_string_value(field), json_string_length(field));

	if (text.size == 0)
		return false;
	if (!call->wrapping) {
		const bool taken = key_call_take_secret(call, text);

		cipher_wipe((void *)text.data, text.size);
		return taken;
	}
	if (!is_ciphertext(text) || text.size > sizeof(call->wrapped))
		return false;
	memcpy(call->wrapped, text.data, text.size);
	call->wrapped_size = text.size;
	return true;
}

enum status vault_key_call(struct key_call *call)
{
	struct exchange *exchange = calloc(1, sizeof(*exchange));

	if (!exchange)
		return key_call_fail(call, STATUS_CANNOT_CONNECT, "out of memory");
	exchange->call = call;
	enum status status = prepare(exchange);

	if (status == STATUS_OK)
		status = send_request(exchange, exchange->body);
	if (status == STATUS_OK) {
		json_t *reply = json_loadb(exchange->reply, exchange->reply_size, 0, NULL);

		if (exchange->http_status != 200 || !take_data(call, json_object_get(reply, "data")))
			status = take_error(exchange, reply);
		json_decref(reply);
	}
	cipher_wipe(exchange, sizeof(*exchange));
	free(exchange);
	return status;
}
