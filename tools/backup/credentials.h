/* Parses S3 credentials for `domctl backup target add`. Does no I/O. */
#ifndef DOMICILE_TOOLS_BACKUP_CREDENTIALS_H
#define DOMICILE_TOOLS_BACKUP_CREDENTIALS_H

#include "policy/backup/secrets.h"

struct s3_settings {
	struct backup_credentials credentials; /* Without `ca_bundle`. */
	struct bytes ca_path;
	struct bytes process, token_file; /* Only to tell the user that they belong in the nodes' configuration. */
	struct bytes endpoint;		  /* Only to tell the user that it belongs in the URL. */
};

/* Accepts an AWS credentials file, of which it reads `profile`, or lines of AWS_NAME=VALUE. With a NULL profile it
 * reads the default or only one. The settings borrow from `text`. The problem never quotes a value. */
bool s3_settings_parse(struct bytes text, const char *profile, struct s3_settings *settings, struct text *problem) MUST;
bool s3_settings_from_environment(struct s3_settings *settings, struct text *problem) MUST;
/* For --node-credentials: the environment without its keys and token. */
bool s3_settings_for_nodes(struct s3_settings *settings, struct text *problem) MUST;

#endif
