/* Runs a libcurl transfer with the addresses of base/resolve.h instead of libcurl's own lookups. Those count against
 * the connect timeout, are thrown away when it passes, and are not remembered through an outage of DNS.
 *
 * An https:// URL may use the name's last good addresses, since the certificate decides who is there. An http:// URL
 * needs a fresh answer for each new connection. Blocks the calling thread. */
#ifndef DOMICILE_STORAGE_CURL_DIAL_H
#define DOMICILE_STORAGE_CURL_DIAL_H

#include <curl/curl.h>
#include <stdbool.h>
#include <stdint.h>

struct curl_dial {
	CURL *curl;
	const char *url;	    /* As set in `curl`. */
	char *failure;		    /* CURL_ERROR_SIZE bytes. Gets the reason if DNS is at fault. */
	uint32_t lookup_timeout_ms; /* Besides the timeouts of `curl`. */
	/* Runs the transfer from its start. It is called again only if it failed to make a connection. NULL stands for
	 * curl_easy_perform(). */
	CURLcode (*perform)(CURL *curl, void *arg);
	bool (*is_cancelled)(void *arg); /* Polled while waiting for DNS. */
	void *arg;
};

CURLcode curl_dial_perform(const struct curl_dial *dial);

#endif
