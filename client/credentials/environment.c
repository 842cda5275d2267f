/* See environment.h. */
#define _GNU_SOURCE
#include "client/credentials/environment.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/seeds.h"

struct variable {
	char name[96];
	const char *value; /* NULL if it is unset or empty. */
};

static const char *value_of(const char *name)
{
	const char *value = secure_getenv(name);

	return value && value[0] != '\0' ? value : NULL;
}

/* A region is given by name or by place. Files and variables use the name. */
static const char *region_name(const char *region)
{
	const char *slash = strrchr(region, '/');

	return slash ? slash + 1 : region;
}

/* Prefers the region's own variable, such as DOMCTL_ENDPOINT_EU_WEST_1. `region` may be NULL. */
static struct variable look_up(const char *name, const char *region)
{
	struct variable variable = { 0 };

	if (region) {
		snprintf(variable.name, sizeof(variable.name), "%s_%s", name, region_name(region));
		for (char *at = variable.name; *at; at++) {
			if (*at == '-')
				*at = '_';
			else if (*at >= 'a' && *at <= 'z') /* toupper() depends on the host's locale. */
				*at = (char)(*at - 'a' + 'A');
		}
		variable.value = value_of(variable.name);
	}
	if (!variable.value) {
		snprintf(variable.name, sizeof(variable.name), "%s", name);
		variable.value = value_of(name);
	}
	return variable;
}

static bool require(const struct variable *variable, const char *what, char why[DOM_MESSAGE_SIZE])
{
	if (!variable->value)
		snprintf(why, DOM_MESSAGE_SIZE,
			"no %s were given, and %s is not set; for a local cluster, run this program with "
			"`domctl dev DIR -- COMMAND`",
			what, variable->name);
	return variable->value != NULL;
}

static bool apply_endpoints(dom_connect_options *options, char why[DOM_MESSAGE_SIZE])
{
	const struct variable endpoints = look_up("DOMCTL_ENDPOINT", options->region);

	if (!require(&endpoints, "endpoints", why))
		return false;
	options->endpoints = endpoints.value;
	if (seeds_well_formed(endpoints.value))
		return true;
	snprintf(why, DOM_MESSAGE_SIZE, "%s must be " SEEDS_FORMAT "; it is '%.100s'", endpoints.name, endpoints.value);
	return false;
}

/* The region of the first client-REGION.crt by name, which is also domctl's choice. */
static bool first_region(const struct variable *certs, char region[NAME_MAX + 1], char why[DOM_MESSAGE_SIZE])
{
	char first[NAME_MAX + 1] = "";
	DIR *directory = opendir(certs->value);

	if (!directory) {
		snprintf(why, DOM_MESSAGE_SIZE, "%s: cannot read %.150s: %s", certs->name, certs->value,
			strerror(errno));
		return false;
	}
	for (const struct dirent *entry; (entry = readdir(directory));)
		if (fnmatch("client-?*.crt", entry->d_name, 0) == 0 && (!first[0] || strcmp(entry->d_name, first) < 0))
			snprintf(first, sizeof(first), "%s", entry->d_name);
	closedir(directory);
	if (first[0] == '\0') {
		snprintf(why, DOM_MESSAGE_SIZE,
			"%s: there is no client-REGION.crt in %.140s; `domctl cert create-client` issues one",
			certs->name, certs->value);
		return false;
	}
	first[strlen(first) - strlen(".crt")] = '\0';
	snprintf(region, NAME_MAX + 1, "%s", first + strlen("client-"));
	return true;
}

static bool find_file(const struct variable *certs, const char *name, const char *hint, char path[PATH_MAX],
	char why[DOM_MESSAGE_SIZE])
{
	if (snprintf(path, PATH_MAX, "%s/%s", certs->value, name) >= PATH_MAX)
		errno = ENAMETOOLONG;
	else if (access(path, R_OK) == 0)
		return true;
	snprintf(why, DOM_MESSAGE_SIZE, "%.40s: cannot read %.180s: %s%s", certs->name, path, strerror(errno), hint);
	return false;
}

static bool find_client_file(const struct variable *certs, const char *region, const char *extension,
	char path[PATH_MAX], char why[DOM_MESSAGE_SIZE])
{
	char first[NAME_MAX + 1], name[2 * NAME_MAX];
	const char *hint = "";

	if (!region && (region = value_of("DOMCTL_AS_REGION")))
		hint = "; DOMCTL_AS_REGION chose the region";
	if (!region && !first_region(certs, first, why))
		return false;
	snprintf(name, sizeof(name), "client-%.255s.%s", region ? region_name(region) : first, extension);
	return find_file(certs, name, hint, path, why);
}

bool environment_apply(struct environment *environment, dom_connect_options *options, char why[DOM_MESSAGE_SIZE])
{
	const struct variable certs = look_up("DOMCTL_CERTS", options->region);
	const bool needs_ca = !options->ca_file && !options->ca_pem;
	const bool needs_cert = !options->cert_file && !options->cert_pem;
	const bool needs_key = !options->key_file && !options->key_pem;

	if (!options->endpoints && !apply_endpoints(options, why))
		return false;
	if (needs_cert != needs_key) {
		snprintf(why, DOM_MESSAGE_SIZE, "give both the certificate and its key, or neither to use %s",
			certs.name);
		return false;
	}
	if ((needs_ca || needs_cert) && !require(&certs, needs_cert ? "credentials" : "CA certificates", why))
		return false;
	if (needs_cert) {
		options->cert_file = environment->cert_file;
		options->key_file = environment->key_file;
		if (!find_client_file(&certs, options->region, "crt", environment->cert_file, why) ||
			!find_client_file(&certs, options->region, "key", environment->key_file, why))
			return false;
	}
	if (!needs_ca)
		return true;
	options->ca_file = environment->ca_file;
	return find_file(&certs, "cas.pem", "", environment->ca_file, why);
}
