/* What the files behind s3_store.h share: s3_store.c reads, writes and lists, s3_delete.c deletes, and s3_versions.c
 * knows versioning and Object Lock. */
#ifndef DOMICILE_STORAGE_BACKUP_S3_STORE_INTERNAL_H
#define DOMICILE_STORAGE_BACKUP_S3_STORE_INTERNAL_H

#include <stdlib.h>

#include "storage/backup/s3_request.h"
#include "storage/backup/store_versions.h"

struct s3_store {
	struct backup_store store;
	struct s3_client *client;
	char prefix[BACKUP_LOCATION_MAX + 1]; /* Empty, or ends with a slash. */
	atomic_bool lacks_batches;	      /* The server does not implement DeleteObjects. */
	atomic_bool has_versions;	      /* Some reply has named a version. */
};

struct key {
	char text[BACKUP_LOCATION_MAX + BACKUP_NAME_MAX];
};

struct query {
	char text[S3_QUERY_MAX];
};

static inline struct s3_store *s3_of(struct backup_store *store)
{
	return (struct s3_store *)store;
}

static inline struct key key_of(struct backup_store *store, const char *name)
{
	struct key key;
	struct text text;

	text_init(&text, key.text, sizeof(key.text));
	text_add(&text, s3_of(store)->prefix);
	text_add(&text, name);
	return key;
}

/* Call in order of name. */
static inline void query_add(struct query *query, const char *name, const char *value)
{
	size_t size = strlen(query->text);
	struct text text;

	text_init(&text, query->text + size, sizeof(query->text) - size);
	text_add(&text, size > 0 ? "&" : "");
	text_add(&text, name);
	text_add(&text, "=");
	s3_escape(&text, value, false);
}

/* For requests whose reply's body is not needed. */
static inline enum status send_request(struct backup_store *store, const struct s3_request *request,
	struct s3_reply *reply, struct backup_error *error)
{
	enum status status = s3_send(s3_of(store)->client, request, reply, error);

	if (reply->names_version)
		s3_of(store)->has_versions = true;
	free(reply->body);
	reply->body = NULL;
	return status;
}

enum status s3_remove(struct backup_store *store, const char *name, struct backup_error *error) MUST;
enum status s3_remove_many(
	struct backup_store *store, const char *const *names, size_t count, struct backup_error *error) MUST;
enum status s3_remove_versions(
	struct backup_store *store, struct backup_removal *removals, size_t count, struct backup_error *error) MUST;

extern const struct backup_version_ops s3_version_ops;

#endif
