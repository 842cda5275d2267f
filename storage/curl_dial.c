/* See curl_dial.h. libcurl is forbidden to look names up, so a first run of the transfer either uses an open connection
 * or fails at once. Only then is the name resolved. */
#include "storage/curl_dial.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/resolve.h"
#include "base/text.h"

enum { ADDRESS_SIZE = 272 };

/* libcurl answers these itself (RFC 6761, section 6.3). */
static bool is_localhost(const char *host)
{
	const char *dot = strrchr(host, '.');

	return strcasecmp(dot ? dot + 1 : host, "localhost") == 0;
}

/* Writes host:port. False if the URL's host needs no DNS, or the URL is malformed, which libcurl then reports. */
static bool name_of(const char *url, char address[ADDRESS_SIZE])
{
	CURLU *parsed = curl_url();
	char *host = NULL, *port = NULL;
	const bool named = parsed && curl_url_set(parsed, CURLUPART_URL, url, 0) == CURLUE_OK &&
			   curl_url_get(parsed, CURLUPART_HOST, &host, CURLU_PUNYCODE) == CURLUE_OK &&
			   curl_url_get(parsed, CURLUPART_PORT, &port, CURLU_DEFAULT_PORT) == CURLUE_OK &&
			   host[0] != '[' && host[strspn(host, "0123456789.")] != '\0' && !is_localhost(host) &&
			   snprintf(address, ADDRESS_SIZE, "%s:%s", host, port) < ADDRESS_SIZE;

	curl_free(host);
	curl_free(port);
	curl_url_cleanup(parsed);
	return named;
}

static int forbid_lookup(void *resolver, void *reserved, void *arg)
{
	(void)resolver;
	(void)reserved;
	(void)arg;
	return 1;
}

static CURLcode perform(const struct curl_dial *dial)
{
	return dial->perform ? dial->perform(dial->curl, dial->arg) : curl_easy_perform(dial->curl);
}

/* `entry` is a line for CURLOPT_RESOLVE. */
static CURLcode perform_with(const struct curl_dial *dial, char *entry)
{
	struct curl_slist entries = { .data = entry };

	curl_easy_setopt(dial->curl, CURLOPT_RESOLVE, &entries);
	const CURLcode code = perform(dial);

	curl_easy_setopt(dial->curl, CURLOPT_RESOLVE, NULL);
	return code;
}

/* `arg` gets the address. */
static curl_socket_t open_socket(void *arg, curlsocktype purpose, struct curl_sockaddr *address)
{
	(void)purpose;
	if (address->addrlen <= sizeof(union socket_address))
		memcpy(arg, &address->addr, address->addrlen);
	return socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

/* Sets *last to the last address that libcurl has dialled, if it has dialled any. */
static CURLcode perform_at(const struct curl_dial *dial, const char *address, const struct resolve_answer *answer,
	union socket_address *last)
{
	char entry[ADDRESS_SIZE + (RESOLVE_ADDRESSES_MAX + 1) * SOCKET_ADDRESS_TEXT_SIZE];
	char host[SOCKET_ADDRESS_TEXT_SIZE];
	struct text text;

	text_init(&text, entry, sizeof(entry));
	text_add(&text, address);
	for (unsigned i = 0; i < answer->count; i++) {
		socket_address_format(&answer->addresses[i], host);
		*strrchr(host, ':') = '\0';
		text_add(&text, i == 0 ? ":" : ",");
		text_add(&text, host);
	}
	curl_easy_setopt(dial->curl, CURLOPT_OPENSOCKETFUNCTION, open_socket);
	curl_easy_setopt(dial->curl, CURLOPT_OPENSOCKETDATA, last);
	const CURLcode code = perform_with(dial, entry);

	curl_easy_setopt(dial->curl, CURLOPT_OPENSOCKETFUNCTION, NULL);
	return code;
}

/* The position of the address to which TCP connected, or answer->count if there is none. libcurl 8 names it only once
 * the handshake has succeeded, so there the last one that was dialled stands in. */
static unsigned connected_index(
	CURL *curl, CURLcode code, const struct resolve_answer *answer, const union socket_address *last)
{
	char wanted[SOCKET_ADDRESS_TEXT_SIZE], text[SOCKET_ADDRESS_TEXT_SIZE];
	char *ip = NULL;

	if (curl_easy_getinfo(curl, CURLINFO_PRIMARY_IP, &ip) == CURLE_OK && ip && ip[0] != '\0')
		snprintf(wanted, sizeof(wanted), strchr(ip, ':') ? "[%s]:" : "%s:", ip);
	else if (LIBCURL_VERSION_MAJOR >= 8 && code != CURLE_COULDNT_CONNECT && last->any.sa_family != AF_UNSPEC)
		socket_address_format(last, wanted);
	else
		return answer->count;
	for (unsigned i = 0; i < answer->count; i++) {
		socket_address_format(&answer->addresses[i], text);
		if (strncmp(text, wanted, strlen(wanted)) == 0)
			return i;
	}
	return answer->count;
}

static bool failed_before_request(CURL *curl, CURLcode code)
{
	long request_size = 0;

	curl_easy_getinfo(curl, CURLINFO_REQUEST_SIZE, &request_size);
	return request_size == 0 && (code == CURLE_COULDNT_CONNECT || code == CURLE_OPERATION_TIMEDOUT ||
					    code == CURLE_SSL_CONNECT_ERROR || code == CURLE_PEER_FAILED_VERIFICATION);
}

/* libcurl moves on to the next address only until TCP connects. This also moves on if the handshake then fails. */
static CURLcode try_addresses(const struct curl_dial *dial, const char *address, struct resolve_answer *answer)
{
	for (;;) {
		union socket_address last = {};
		const CURLcode code = perform_at(dial, address, answer, &last);
		const unsigned index = connected_index(dial->curl, code, answer, &last);

		if (index == answer->count)
			return code;
		for (unsigned i = 0; i < index; i++)
			resolve_demote(address, &answer->addresses[i]);
		if (!failed_before_request(dial->curl, code))
			return code;
		resolve_demote(address, &answer->addresses[index]);
		if (code == CURLE_COULDNT_CONNECT || answer->count == 1 || dial->is_cancelled(dial->arg))
			return code;
		answer->count--;
		memmove(&answer->addresses[index], &answer->addresses[index + 1],
			(answer->count - index) * sizeof(*answer->addresses));
	}
}

static CURLcode lookup_failure(const struct curl_dial *dial, const struct resolve_answer *answer)
{
	snprintf(dial->failure, CURL_ERROR_SIZE, "%s", answer->why);
	if (dial->is_cancelled(dial->arg))
		return CURLE_ABORTED_BY_CALLBACK;
	return answer->state == RESOLVE_PENDING ? CURLE_OPERATION_TIMEDOUT : CURLE_COULDNT_RESOLVE_HOST;
}

static CURLcode connect_anew(const struct curl_dial *dial, const char *address)
{
	struct resolve_wait wait = { .timeout_ms = dial->lookup_timeout_ms,
		.accept_last_good = strncasecmp(dial->url, "https:", 6) == 0,
		.is_cancelled = dial->is_cancelled,
		.arg = dial->arg };
	struct resolve_answer answer;

	if (!resolve_wait(address, &wait, &answer))
		return lookup_failure(dial, &answer);
	const CURLcode code = try_addresses(dial, address, &answer);

	if (answer.state == RESOLVE_ANSWERED || !failed_before_request(dial->curl, code))
		return code;
	/* The last good addresses may be outdated. */
	wait.accept_last_good = false;
	return resolve_wait(address, &wait, &answer) ? try_addresses(dial, address, &answer)
						     : lookup_failure(dial, &answer);
}

CURLcode curl_dial_perform(const struct curl_dial *dial)
{
	char address[ADDRESS_SIZE], forget[1 + ADDRESS_SIZE];

	if (!name_of(dial->url, address))
		return perform(dial);
	snprintf(forget, sizeof(forget), "-%s", address);
	curl_easy_setopt(dial->curl, CURLOPT_RESOLVER_START_FUNCTION, forbid_lookup);
	CURLcode code = perform_with(dial, forget);

	if (code == CURLE_COULDNT_RESOLVE_HOST)
		code = connect_anew(dial, address);
	curl_easy_setopt(dial->curl, CURLOPT_RESOLVER_START_FUNCTION, NULL);
	return code;
}
