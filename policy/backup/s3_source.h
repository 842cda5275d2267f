/* Where a node obtains S3 credentials for the targets that were added with --node-credentials. It comes only from the
 * node's own configuration and environment, never from a message, so an administrator's domctl cannot make the node run
 * a command or send a file. Empty strings are unset. */
#ifndef DOMICILE_POLICY_S3_SOURCE_H
#define DOMICILE_POLICY_S3_SOURCE_H

enum { S3_SOURCE_TEXT_MAX = 1024 }; /* Bytes, with the NUL. */

struct s3_source {
	char process[S3_SOURCE_TEXT_MAX]; /* A shell command. It may hold a secret, so it is never logged. */
	char token_file[S3_SOURCE_TEXT_MAX];
	char role_arn[S3_SOURCE_TEXT_MAX];
	char sts_endpoint[S3_SOURCE_TEXT_MAX]; /* A URL. */
	char sts_ca[S3_SOURCE_TEXT_MAX];       /* A PEM file that replaces the system's CAs. */
};

#endif
