/* While a request runs, its thread owns the client's `curl`, `code` and `response`. */
#define _GNU_SOURCE /* pthread_tryjoin_np, pthread_timedjoin_np */
#include "server/daemon/telemetry/otlp_client.h"

#include <assert.h>
#include <curl/curl.h>
#include <jansson.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>
#include <sys/stat.h>

#include "base/units.h"
#include "server/daemon/telemetry/otlp_settings.h"
#include "server/daemon/server_internal.h"
#include "server/daemon/thread/worker_thread.h"
#include "storage/curl_dial.h"
#include "wire/pem.h"

enum { REQUEST_TIMEOUT_S = 10, RESPONSE_MAX = 4096 };

struct otlp_client {
	struct otlp_settings settings;
	CURL *curl; /* Keeps the connection open between requests. */
	pthread_t thread;
	bool running;
	atomic_bool cancelled;
	CURLcode code;
	char dns_fault[CURL_ERROR_SIZE]; /* Empty unless DNS failed the latest request. */
	struct text response;		 /* The start of the response body, stored in response_memory. */
	char response_memory[RESPONSE_MAX];
};

static size_t on_response_data(char *data, size_t size, size_t count, void *arg)
{
	struct otlp_client *client = arg;

	text_add_bytes(&client->response, bytes_of(data, size * count));
	return size * count;
}

/* libcurl calls this about once a second even on a silent connection; a nonzero result aborts the request. */
static int on_progress(void *arg, curl_off_t to_receive, curl_off_t received, curl_off_t to_send, curl_off_t sent)
{
	struct otlp_client *client = arg;

	(void)to_receive, (void)received, (void)to_send, (void)sent;
	return client->cancelled;
}

/* Spans and credentials go only to the configured host: proxy variables are ignored and redirects are not followed. */
/* Where the file needs no repair libcurl reads it itself, and so notices when it is replaced. */
static bool trust_only(CURL *curl, const char *ca_file)
{
	struct buffer *text = pem_read_file(ca_file);
	struct stat file;

	if (text == NULL)
		return false;
	struct curl_blob blob = { text->data, text->size, CURL_BLOB_COPY };
	const bool intact = stat(ca_file, &file) == 0 && (size_t)file.st_size == text->size;
	const CURLcode code = intact ? curl_easy_setopt(curl, CURLOPT_CAINFO, ca_file)
				     : curl_easy_setopt(curl, CURLOPT_CAINFO_BLOB, &blob);

	curl_easy_setopt(curl, CURLOPT_CAPATH, NULL); /* Otherwise the system's CAs stay trusted too. */
	if (!intact)
		curl_easy_setopt(curl, CURLOPT_CAINFO, NULL);
	buffer_unref(text);
	return code == CURLE_OK;
}

static bool configure(struct otlp_client *client, const char *ca_file)
{
	CURL *curl = client->curl;

	curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
	curl_easy_setopt(curl, CURLOPT_TIMEOUT, (long)REQUEST_TIMEOUT_S);
	curl_easy_setopt(curl, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
	curl_easy_setopt(curl, CURLOPT_USERAGENT, "domiciled/" DOMICILE_VERSION);
	curl_easy_setopt(curl, CURLOPT_HTTPHEADER, client->settings.headers);
	curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_response_data);
	curl_easy_setopt(curl, CURLOPT_WRITEDATA, client);
	curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, on_progress);
	curl_easy_setopt(curl, CURLOPT_XFERINFODATA, client);
	curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
	if (ca_file[0] != '\0' && !trust_only(curl, ca_file))
		return false;
	return curl_easy_setopt(curl, CURLOPT_PROXY, "") == CURLE_OK &&
	       curl_easy_setopt(curl, CURLOPT_URL, client->settings.url) == CURLE_OK;
}

static bool initialize(struct otlp_client *client, const struct server_config *config, struct server_failure *failure)
{
	if (!client)
		return server_fail(failure, EXIT_FAILURE, "DOM-N008", "out of memory", "", "");
	if (!otlp_settings_load(config, &client->settings, failure))
		return false;
	if (curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK)
		client->curl = curl_easy_init();
	if (!client->curl || !configure(client, config->trace_ca))
		return server_fail(failure, EXIT_FAILURE, "DOM-N008", "cannot initialize libcurl", "", "");
	return true;
}

struct otlp_client *otlp_client_new(const struct server_config *config, struct server_failure *failure)
{
	struct otlp_client *client = calloc(1, sizeof(*client));

	if (initialize(client, config, failure))
		return client;
	otlp_client_free(client);
	return NULL;
}

const char *otlp_client_url(const struct otlp_client *client)
{
	return client->settings.url;
}

static bool is_cancelled(void *arg)
{
	return ((const struct otlp_client *)arg)->cancelled;
}

static void *run_request(void *arg)
{
	struct otlp_client *client = arg;

	client->dns_fault[0] = '\0';
	client->code = curl_dial_perform(&(struct curl_dial){ .curl = client->curl,
		.url = client->settings.url,
		.failure = client->dns_fault,
		.lookup_timeout_ms = REQUEST_TIMEOUT_S * 1000,
		.is_cancelled = is_cancelled,
		.arg = client });
	return NULL;
}

bool otlp_client_post(struct otlp_client *client, struct bytes body)
{
	assert(!client->running);
	text_init(&client->response, client->response_memory, sizeof(client->response_memory));
	curl_easy_setopt(client->curl, CURLOPT_POSTFIELDSIZE, (long)body.size);
	client->running = curl_easy_setopt(client->curl, CURLOPT_COPYPOSTFIELDS, body.data) == CURLE_OK &&
			  worker_thread_start(&client->thread, run_request, client);
	return client->running;
}

/* The JSON encoding of Protocol Buffers allows a 64-bit integer to be a string or a number. */
static uint64_t rejected_spans(const char *response)
{
	json_t *root = json_loads(response, 0, NULL);
	json_t *field = json_object_get(json_object_get(root, "partialSuccess"), "rejectedSpans");
	uint64_t count;

	if (!json_is_string(field) || !parse_u64(json_string_value(field), &count))
		count = json_integer_value(field) > 0 ? (uint64_t)json_integer_value(field) : 0;
	json_decref(root);
	return count;
}

static struct otlp_result transport_failure(CURLcode code)
{
	if (code == CURLE_PEER_FAILED_VERIFICATION)
		return (struct otlp_result){
			.error = "its certificate failed verification; check trace.ca and the host name"
		};
	return (struct otlp_result){ .error = curl_easy_strerror(code), .retryable = true };
}

bool otlp_client_poll(struct otlp_client *client, struct otlp_result *result)
{
	curl_off_t retry_after_s = 0;
	long status = 0;

	assert(client->running);
	if (pthread_tryjoin_np(client->thread, NULL) != 0)
		return false;
	client->running = false;
	if (client->code != CURLE_OK) {
		*result = transport_failure(client->code);
		if (client->dns_fault[0] != '\0')
			result->error = client->dns_fault;
		return true;
	}
	curl_easy_getinfo(client->curl, CURLINFO_RESPONSE_CODE, &status);
	curl_easy_getinfo(client->curl, CURLINFO_RETRY_AFTER, &retry_after_s);
	*result = (struct otlp_result){
		.http_status = status,
		.retryable = status == 429 || status == 502 || status == 503 || status == 504,
		.retry_after_s = retry_after_s > 0 ? (uint64_t)retry_after_s : 0,
		.rejected_spans = rejected_spans(client->response_memory),
	};
	return true;
}

void otlp_client_free(struct otlp_client *client)
{
	if (!client)
		return;
	client->cancelled = true;
	if (client->running)
		pthread_join(client->thread, NULL);
	curl_easy_cleanup(client->curl);
	otlp_settings_free(&client->settings);
	free(client);
}
