/* Makes a libcurl handle trust the CAs of one PEM file, instead of the system's. */
#ifndef DOMICILE_STORAGE_CURL_TRUST_H
#define DOMICILE_STORAGE_CURL_TRUST_H

#include <curl/curl.h>

#include "base/pem_text.h"

static inline bool curl_trust_only(CURL *curl, const char *ca_file)
{
	struct buffer *text = pem_read_file(ca_file);
	struct curl_blob blob = { text ? text->data : NULL, text ? text->size : 0, CURL_BLOB_COPY };
	/* libcurl names a file that is missing or empty. */
	const bool ready = (blob.len == 0 || curl_easy_setopt(curl, CURLOPT_CAINFO_BLOB, &blob) == CURLE_OK) &&
			   curl_easy_setopt(curl, CURLOPT_CAINFO, blob.len > 0 ? NULL : ca_file) == CURLE_OK;

	pem_free(text);
	return ready && curl_easy_setopt(curl, CURLOPT_CAPATH, NULL) == CURLE_OK;
}

#endif
