/* The two arguments of `cluster prepare` and `cluster up`: a topology file and the directory generated from it.
 *
 *   DIR/ca/           CA certificates, and the CA keys held on this machine
 *   DIR/certs/        admin and client certificates, for DOMCTL_CERTS
 *   DIR/nodes/NAME/   what goes into /etc/domicile on that node */
#ifndef DOMICILE_TOOLS_DEPLOYMENT_H
#define DOMICILE_TOOLS_DEPLOYMENT_H

#include "config/cluster_file.h"
#include "tools/cli/command.h"
#include "tools/pki/pki.h"

struct deployment {
	const struct invocation *invocation;
	struct cluster_file file;
	const char *dir;
	char ca_dir[PKI_PATH_MAX], certs_dir[PKI_PATH_MAX];
};

/* Loads the topology file, prints its errors and warnings, and runs `action` if it is valid. Returns an exit code. */
int deployment_run(const struct invocation *invocation, int (*action)(const struct deployment *));

/* Prints a line of progress to standard error, unless the output is quiet or machine-readable. */
void deployment_progress(const struct deployment *deployment, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

#endif
