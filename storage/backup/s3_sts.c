/* Exchanges a web identity token for S3 credentials with AssumeRoleWithWebIdentity; see storage/backup/s3_fetch.h. The
 * request is not signed. Neither proxies nor redirects are followed, so the token goes only to the configured host. */
#define _GNU_SOURCE
#include <curl/curl.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/text.h"
#include "storage/backup/s3_fetch.h"
#include "storage/backup/s3_request.h"
#include "storage/curl_dial.h"
#include "storage/curl_trust.h"

enum {
	TOKEN_FILE_MAX = 32 << 10,
	TOKEN_ATTEMPTS = 3,
	TOKEN_PAUSE_US = 300000,
	QUOTE_MIN = 12, /* A message that shares this many consecutive bytes with the token quotes it. */
};

struct exchange {
	struct s3_stop stop;
	char file[TOKEN_FILE_MAX + 1];
	const char *token; /* In `file`. */
	char form[3 * (TOKEN_FILE_MAX + S3_SOURCE_TEXT_MAX) + 256];
	char reply[S3_FETCH_REPLY_MAX];
	size_t reply_size;
	long http_status;
	bool token_invalid; /* So STS says. */
	char failure[CURL_ERROR_SIZE];
};

static enum status read_token(const char *path, struct exchange *exchange, struct backup_error *error)
{
	FILE *file = fopen(path, "re");
	const size_t size = file ? fread(exchange->file, 1, sizeof(exchange->file), file) : 0;
	const char *problem = !file || ferror(file) ? strerror(errno) : NULL;
	struct bytes token = { 0 };

	if (file)
		fclose(file);
	if (!problem)
		problem = size > TOKEN_FILE_MAX ? "it is too large"
						: s3_token_from_file(bytes_of(exchange->file, size), &token);
	if (problem)
		return backup_fail(
			error, STATUS_DENIED, "cannot use the web identity token file %s: %s", path, problem);
	exchange->token = token.data;
	exchange->file[(size_t)(exchange->token - exchange->file) + token.size] = '\0';
	return STATUS_OK;
}

static void build_form(const struct s3_source *source, struct exchange *exchange)
{
	struct text form;

	text_init(&form, exchange->form, sizeof(exchange->form));
	text_add(&form, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleSessionName=domicile&RoleArn=");
	s3_escape(&form, source->role_arn, false);
	text_add(&form, "&WebIdentityToken=");
	s3_escape(&form, exchange->token, false);
	assert(!text_full(&form));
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

static int on_progress(void *arg, curl_off_t down_total, curl_off_t down, curl_off_t up_total, curl_off_t up)
{
	const struct s3_stop *stop = arg;

	(void)down_total;
	(void)down;
	(void)up_total;
	(void)up;
	return stop->is_wanted(stop->arg);
}

static bool is_stopped(void *arg)
{
	const struct s3_stop *stop = arg;

	return stop->is_wanted(stop->arg);
}

#define SET(option, value) (curl_easy_setopt(curl, CURLOPT_##option, value) == CURLE_OK)

static enum status post(const struct s3_source *source, struct exchange *exchange, struct backup_error *error)
{
	CURL *curl = curl_easy_init();
	const bool ready = curl && SET(URL, source->sts_endpoint) && SET(PROTOCOLS_STR, "http,https") &&
			   SET(PROXY, "") && SET(NOSIGNAL, 1L) && SET(USERAGENT, "domicile/" DOMICILE_VERSION) &&
			   SET(TIMEOUT, (long)S3_FETCH_TIMEOUT_S) && SET(ERRORBUFFER, exchange->failure) &&
			   SET(POSTFIELDS, exchange->form) && SET(WRITEFUNCTION, on_receive) &&
			   SET(WRITEDATA, exchange) && SET(XFERINFOFUNCTION, on_progress) &&
			   SET(XFERINFODATA, &exchange->stop) && SET(NOPROGRESS, 0L) &&
			   (source->sts_ca[0] == '\0' || curl_trust_only(curl, source->sts_ca));
	const struct curl_dial dial = { .curl = curl,
		.url = source->sts_endpoint,
		.failure = exchange->failure,
		.lookup_timeout_ms = S3_FETCH_TIMEOUT_S * 1000,
		.is_cancelled = is_stopped,
		.arg = &exchange->stop };
	const CURLcode code = ready ? curl_dial_perform(&dial) : CURLE_FAILED_INIT;
	const char *why = exchange->failure[0] != '\0' ? exchange->failure : curl_easy_strerror(code);

	if (code == CURLE_OK)
		curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &exchange->http_status);
	curl_easy_cleanup(curl);
	if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE)
		return backup_fail(error, STATUS_DENIED, "cannot verify STS: %s; for a private CA, set s3.sts_ca", why);
	if (code == CURLE_OK)
		return STATUS_OK;
	return backup_fail(error, code == CURLE_ABORTED_BY_CALLBACK ? STATUS_CANCELLED : STATUS_CANNOT_CONNECT,
		"cannot reach STS: %s; check s3.sts_endpoint and the network", why);
}

/* Some servers repeat an invalid token in their message. */
static const char *without_token(const char *text, const char *token)
{
	const size_t token_size = strlen(token), quote = token_size < QUOTE_MIN ? token_size : QUOTE_MIN;

	for (size_t at = 0, size = strlen(text); at + quote <= size; at++)
		if (memmem(token, token_size, text + at, quote))
			return "[withheld, because it quotes the token]";
	return text;
}

static enum status take_reply(struct exchange *exchange, struct s3_keys *keys, struct backup_error *error)
{
	const long http = exchange->http_status;
	struct sts_error refusal;
	const char *problem = s3_keys_from_sts(bytes_of(exchange->reply, exchange->reply_size), keys, &refusal);

	if (http == 200 && !problem)
		return STATUS_OK;
	const enum status status = s3_is_transient(http, refusal.code) ? STATUS_CANNOT_CONNECT : STATUS_DENIED;

	exchange->token_invalid = strcmp(refusal.code, "InvalidIdentityToken") == 0;
	if (refusal.code[0] == '\0')
		return backup_fail(error, status, "unexpected reply from STS (HTTP %ld)%s%s; check s3.sts_endpoint",
			http, problem ? ": " : "", problem ? problem : "");
	return backup_fail(error, status, "STS refused the web identity token: %s (%s, HTTP %ld)",
		without_token(refusal.message, exchange->token), without_token(refusal.code, exchange->token), http);
}

static enum status exchange_token(
	const struct s3_source *source, struct exchange *exchange, struct s3_keys *keys, struct backup_error *error)
{
	enum status status = read_token(source->token_file, exchange, error);

	if (status == STATUS_OK) {
		build_form(source, exchange);
		status = post(source, exchange, error);
	}
	return status == STATUS_OK ? take_reply(exchange, keys, error) : status;
}

/* STS also calls a token invalid if it could not fetch the issuer's keys, so Amazon's SDKs try such a token again. */
enum status s3_fetch_from_sts(
	const struct s3_source *source, struct s3_stop stop, struct s3_keys *keys, struct backup_error *error)
{
	struct exchange *exchange = calloc(1, sizeof(*exchange));
	enum status status;

	if (!exchange)
		return backup_no_memory(error);
	for (uint32_t attempts = 1;; attempts++) {
		exchange->stop = stop;
		status = exchange_token(source, exchange, keys, error);
		const bool again = exchange->token_invalid && attempts < TOKEN_ATTEMPTS && !stop.is_wanted(stop.arg);

		backup_wipe(exchange, sizeof(*exchange)); /* To zeros. */
		if (!again)
			break;
		usleep(attempts * TOKEN_PAUSE_US);
	}
	free(exchange);
	return status;
}
