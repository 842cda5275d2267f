/* The two arguments of `cluster prepare` and `cluster up`: a topology file and the directory generated from it.
 *
 *   DIR/ca/           CA certificates, and the CA keys held on this machine
 *   DIR/certs/        admin and client certificates, for DOMCTL_CERTS
 *   DIR/nodes/NAME/   what goes into /etc/domicile on that node
 *   DIR/operators/REGION/, DIR/admins/NAME/, DIR/clients/NAME/   certificates to hand out, each for DOMCTL_CERTS
 *   DIR/secrets/      backup keys, tokens and passwords
 *   DIR/restored-nodes   addresses of the nodes that `cluster restore` has used
 *   DIR/kubernetes/REGION/   Secrets and chart values */
#ifndef DOMICILE_TOOLS_DEPLOYMENT_H
#define DOMICILE_TOOLS_DEPLOYMENT_H

#include "config/cluster_file.h"
#include "tools/cli/command.h"
#include "tools/pki/pki.h"

#define DEPLOYMENT_USER "operator" /* The name in the certificates of DIR/certs. */
#define DEPLOYMENT_WITHDRAWN                                                                                           \
	".withdrawn" /* The suffix of a key file that an operator has set aside to lock a policy. */

struct deployment {
	const struct invocation *invocation;
	struct cluster_file file;
	const char *path, *dir;
	char ca_dir[PKI_PATH_MAX], certs_dir[PKI_PATH_MAX];
};

/* Loads the topology file, prints its errors and warnings, and runs `action` if it is valid. Returns an exit code. */
int deployment_run(const struct invocation *invocation, int (*action)(const struct deployment *));

/* Returns `path`, set to where the secret is, or NULL if there is no such reference. */
const char *deployment_secret_path(
	const struct deployment *deployment, const struct secret_file *secret, char path[PKI_PATH_MAX]);
/* Returns `path`, set to DIR/KIND/NAME. */
const char *deployment_subdir(
	const struct deployment *deployment, const char *kind, const char *name, char path[PKI_PATH_MAX]);

/* Creates a random secret in DIR/NAME, unless the file exists. */
bool deployment_create_secret(const struct deployment *deployment, const char *dir, const char *name, struct text *why);

/* The text of domiciled.yaml in a node's directory, which the caller frees. NULL if it cannot be read. */
char *deployment_read_configuration(const char *node_dir);

/* False if the output is quiet or machine-readable. */
bool deployment_is_verbose(const struct deployment *deployment);
/* Prints a line of progress to standard error if the output is verbose. */
void deployment_progress(const struct deployment *deployment, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

#endif
