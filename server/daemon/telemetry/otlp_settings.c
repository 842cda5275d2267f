/* Errors name a file and a line but never quote a header or the URL, either of which may hold a secret. */
#include "server/daemon/telemetry/otlp_settings.h"

#include <curl/curl.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/secret.h"
#include "server/daemon/server_internal.h"
#include "wire/pem.h"

enum { EXIT_INVALID = 10, HEADERS_FILE_MAX = 16 << 10 };

static bool invalid(struct server_failure *failure, const char *key, const char *subject, const char *problem)
{
	char prefix[CONFIG_PATH_MAX + 64];

	snprintf(prefix, sizeof(prefix), "%s: %s: ", key, subject);
	return server_fail(failure, EXIT_INVALID, "DOM-N001", prefix, problem, "");
}

static bool uses_tls(const struct server_config *config)
{
	return strncmp(config->trace_collector, "https:", strlen("https:")) == 0;
}

/* True if the URL has the part. A path of just "/" counts as absent. */
static bool url_has(CURLU *url, CURLUPart part)
{
	char *value = NULL;
	bool present = curl_url_get(url, part, &value, 0) == CURLUE_OK && strcmp(value, "/") != 0;

	curl_free(value);
	return present;
}

static bool load_url(const struct server_config *config, char **out, struct server_failure *failure)
{
	CURLU *url = curl_url();
	CURLUcode code = url ? curl_url_set(url, CURLUPART_URL, config->trace_collector, 0) : CURLUE_OUT_OF_MEMORY;

	if (code == CURLUE_OK && (url_has(url, CURLUPART_USER) || url_has(url, CURLUPART_QUERY))) {
		log_warn("credentials and query parameters in trace.collector are ignored",
			LOG_S("cure", "put credentials in the trace.headers file"));
		curl_url_set(url, CURLUPART_USER, NULL, 0);
		curl_url_set(url, CURLUPART_PASSWORD, NULL, 0);
		curl_url_set(url, CURLUPART_QUERY, NULL, 0);
	}
	if (code == CURLUE_OK && !uses_tls(config) && !url_has(url, CURLUPART_PORT))
		code = curl_url_set(url, CURLUPART_PORT, "4318", 0);
	if (code == CURLUE_OK && !url_has(url, CURLUPART_PATH))
		code = curl_url_set(url, CURLUPART_PATH, "/v1/traces", 0);
	if (code == CURLUE_OK)
		code = curl_url_get(url, CURLUPART_URL, out, 0);
	curl_url_cleanup(url);
	return code == CURLUE_OK || invalid(failure, "trace.collector", "invalid URL", curl_url_strerror(code));
}

static bool check_ca(const struct server_config *config, struct server_failure *failure)
{
	const char *path = config->trace_ca;

	if (path[0] == '\0')
		return true;
	if (!uses_tls(config))
		return invalid(failure, "trace.ca", path, "requires an https:// URL in trace.collector");
	BIO *file = pem_open(path);
	if (!file)
		return invalid(failure, "trace.ca", path, strerror(errno));
	X509 *certificate = PEM_read_bio_X509_AUX(file, NULL, NULL, NULL);
	bool found = certificate != NULL;
	X509_free(certificate);
	ERR_clear_error();
	BIO_free(file);
	return found || invalid(failure, "trace.ca", path, "contains no PEM certificate");
}

/* Returns what is wrong with a "Name: value" line, or NULL. */
static const char *header_problem(const char *line)
{
	static const char token[] = "!#$%&'*+-.^_`|~0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
	static const char *const reserved[] = {
		"Content-Type:", "Content-Length:", "Content-Encoding:", "Transfer-Encoding:"
	};
	size_t name_size = strspn(line, token);

	if (name_size == 0 || line[name_size] != ':')
		return "expected a header in the form `Name: value`";
	const char *value = line + name_size + 1;
	if (value[strspn(value, " \t")] == '\0')
		return "the header has no value";
	for (; *value != '\0'; value++) {
		if (((unsigned char)*value < ' ' && *value != '\t') || *value == '\x7f')
			return "the header value contains a control character";
	}
	for (size_t i = 0; i < sizeof(reserved) / sizeof(reserved[0]); i++) {
		if (strncasecmp(line, reserved[i], name_size + 1) == 0)
			return "the node sets this header itself; remove the line";
	}
	return NULL;
}

static bool add_header(struct otlp_settings *settings, const char *line, struct server_failure *failure)
{
	struct curl_slist *headers = curl_slist_append(settings->headers, line);

	if (!headers)
		return server_fail(failure, EXIT_FAILURE, "DOM-N008", "out of memory", "", "");
	settings->headers = headers;
	return true;
}

/* Reads the file as a string. Returns what is wrong with it, or NULL. */
static const char *read_headers_file(const char *path, char content[HEADERS_FILE_MAX + 1])
{
	const char *problem = NULL;
	struct stat info;
	FILE *file = fopen(path, "re");

	if (!file)
		return strerror(errno);
	size_t size = fread(content, 1, HEADERS_FILE_MAX + 1, file);
	if (ferror(file) || fstat(fileno(file), &info) != 0)
		problem = strerror(errno);
	else if (!secret_kept(&info))
		problem = "readable by other users; run chmod 600 on it";
	else if (size > HEADERS_FILE_MAX)
		problem = "larger than the limit of 16 KiB";
	else if (memchr(content, '\0', size))
		problem = "contains a NUL byte; save it as UTF-8 text";
	else
		content[size] = '\0';
	fclose(file);
	return problem;
}

static bool load_headers(const char *path, struct otlp_settings *settings, struct server_failure *failure)
{
	char content[HEADERS_FILE_MAX + 1] = "", location[CONFIG_PATH_MAX + 16], *rest = content;
	const char *problem = path[0] != '\0' ? read_headers_file(path, content) : NULL;

	if (problem)
		return invalid(failure, "trace.headers", path, problem);
	for (unsigned number = 1; rest; number++) {
		char *line = strsep(&rest, "\n");
		size_t size = strlen(line);
		while (size > 0 && strchr(" \t\r", line[size - 1]))
			line[--size] = '\0';
		if (size == 0 || line[0] == '#')
			continue;
		problem = header_problem(line);
		if (problem) {
			snprintf(location, sizeof(location), "%s:%u", path, number);
			return invalid(failure, "trace.headers", location, problem);
		}
		if (!add_header(settings, line, failure))
			return false;
	}
	return add_header(settings, "Content-Type: application/json", failure);
}

bool otlp_settings_load(
	const struct server_config *config, struct otlp_settings *settings, struct server_failure *failure)
{
	*settings = (struct otlp_settings){ 0 };
	if (load_url(config, &settings->url, failure) && check_ca(config, failure) &&
		load_headers(config->trace_headers, settings, failure))
		return true;
	otlp_settings_free(settings);
	return false;
}

void otlp_settings_free(struct otlp_settings *settings)
{
	curl_free(settings->url);
	curl_slist_free_all(settings->headers);
	*settings = (struct otlp_settings){ 0 };
}
