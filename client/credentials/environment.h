/* Connection settings from the variables that `domctl dev` and `domctl demo` set. */
#ifndef DOMICILE_CLIENT_ENVIRONMENT_H
#define DOMICILE_CLIENT_ENVIRONMENT_H

#include <limits.h>

#include "base/status.h"
#include "client/domicile.h"

struct environment { /* Storage for the strings that the options point to. */
	char ca_file[PATH_MAX], cert_file[PATH_MAX], key_file[PATH_MAX];
};

/* Fills in the endpoints and credentials that `options` lacks. False: `why` names the variable at fault. */
bool environment_apply(struct environment *environment, dom_connect_options *options, char why[DOM_MESSAGE_SIZE]) MUST;

#endif
