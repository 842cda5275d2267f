/* See credentials.h. */
#include "client/credentials.h"

#include <stdio.h>

static enum status parse_endpoints(struct dom_client *client, const char *text, const char **why)
{
	*why = "endpoints must be a comma-separated list of 1 to 64 host:port addresses";
	if (!text)
		return STATUS_INVALID;
	for (;;) {
		while (*text == ' ')
			text++;
		size_t size = strcspn(text, ",");
		size_t end = size;
		while (end > 0 && text[end - 1] == ' ')
			end--;
		if (end == 0 || end >= ADDRESS_SIZE_MAX || client->bootstrap_count == BOOTSTRAPS_MAX)
			return STATUS_INVALID;
		memcpy(client->bootstraps[client->bootstrap_count++], text, end);
		if (text[size] == '\0')
			return STATUS_OK;
		text += size + 1;
	}
}

/* "" or a region: its last component, or the whole path, of the certificate's place or of a place around it. */
static bool region_agrees(const char *place, const char *region)
{
	size_t size = strlen(region);
	for (const char *at = place; at && *at;) {
		const char *slash = strchr(at, '/');
		size_t component = slash ? (size_t)(slash - at) : strlen(at);
		bool whole = (size_t)(at + component - place) == size && strncmp(place, region, size) == 0;
		bool last = component == size && strncmp(at, region, size) == 0 && !slash;
		if (whole || last)
			return true;
		at = slash ? slash + 1 : NULL;
	}
	return false;
}

static enum status open_identity(struct dom_client *client, const dom_connect_options *options, const char **why)
{
	if (!options->ca_file || !options->cert_file || !options->key_file) {
		*why = "ca_file, cert_file and key_file are required: connections use mutual TLS";
		return STATUS_INVALID;
	}
	enum status status =
		tls_context_new(options->cert_file, options->key_file, options->ca_file, &client->tls, why);
	if (status != STATUS_OK)
		return status == STATUS_NO_MEMORY ? status : STATUS_CANNOT_CONNECT;
	status = certificate_name_of(tls_context_certificate(client->tls), &client->who, why);
	if (status != STATUS_OK)
		return STATUS_CANNOT_CONNECT;
	if (options->region && !region_agrees(client->who.place, options->region)) {
		*why = "region does not match the place in the certificate; leave it unset, or use a certificate for "
		       "that region";
		return STATUS_INVALID;
	}
	if (client->who.role == CERTIFICATE_NODE) {
		*why = "this is a node certificate; use a client or admin certificate";
		return STATUS_INVALID;
	}
	return STATUS_OK;
}

enum status credentials_open(struct dom_client *client, const dom_connect_options *options)
{
	const char *why = "";
	enum status status = parse_endpoints(client, options->endpoints, &why);

	if (status == STATUS_OK)
		status = open_identity(client, options, &why);
	if (status != STATUS_OK)
		snprintf(client->why, sizeof(client->why), "%s", why ? why : "");
	return status;
}
