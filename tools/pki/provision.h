/* Idempotent creation of a cluster's files, for commands that can be interrupted and run again.
 * On failure, each function appends the cause to `why`. */
#ifndef DOMICILE_TOOLS_PROVISION_H
#define DOMICILE_TOOLS_PROVISION_H

#include "policy/place.h"
#include "tools/pki/pki.h"

/* Identifies one certificate authority. */
struct provision_ca {
	const char *dir, *cluster;
	const struct place *region; /* NULL for the admin CA. */
};

/* Returns `path`, set to the CA's file with the given extension ("crt" or "key"). */
const char *provision_ca_path(const struct provision_ca *ca, const char *extension, char path[PKI_PATH_MAX]);

/* Reads the CA's certificate and checks that it is for this cluster and region. */
bool provision_read_ca(const struct provision_ca *ca, struct pki_info *info, struct text *why) MUST;

/* Creates the CA unless its certificate exists. Never replaces a CA key. */
bool provision_ca(const struct provision_ca *ca, struct text *why) MUST;

/* These keep a certificate in `out` that is valid for another 30 days, and otherwise issue one. Both refresh cas.pem.
 * provision_user issues a client's or, by its name, an operator's certificate from a region's CA, or an admin
 * certificate from the admin CA. */
bool provision_node(const struct provision_ca *ca, const char *out, const struct place *node, struct text *why) MUST;
bool provision_user(const struct provision_ca *ca, const char *out, const char *name, struct text *why) MUST;

/* Creates `dir` if needed and locks it. Returns the descriptor that holds the lock, or -1. */
int provision_lock(const char *dir, struct text *why);

/* Atomically replaces DIR/NAME, by way of DIR/NAME.new. The caller must hold the lock. */
bool provision_file(const char *dir, const char *name, const char *contents, unsigned mode, struct text *why) MUST;

/* Writes 32 random bytes in hexadecimal to DIR/NAME, unless it exists. The caller must hold the lock. */
bool provision_secret(const char *dir, const char *name, bool *created, struct text *why) MUST;

#endif
