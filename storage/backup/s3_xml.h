/* Reads the XML replies of S3, with Expat. Does no I/O. */
#ifndef DOMICILE_STORAGE_BACKUP_S3_XML_H
#define DOMICILE_STORAGE_BACKUP_S3_XML_H

#include "base/bytes.h"
#include "base/status.h"

enum { S3_XML_TEXT_MAX = 2048 }; /* Bytes of an element's text, with the NUL. */

/* An object or a version in a listing, an unfinished upload, or an object that a batch did not delete. */
struct s3_item {
	char key[S3_XML_TEXT_MAX];
	char upload_id[S3_XML_TEXT_MAX];
	char version_id[S3_XML_TEXT_MAX];
	char code[64], message[256];
	bool is_latest; /* True unless the server says otherwise. */
	bool is_marker;
	uint64_t size;
	uint64_t time_us; /* LastModified or Initiated, as Unix time; 0 if absent. */
};
typedef bool s3_item_fn(void *arg, const struct s3_item *item); /* False ends the parse. */

/* The elements of the root that any request needs; empty if absent. */
struct s3_document {
	char root[64];
	char code[64], message[256];
	char upload_id[S3_XML_TEXT_MAX];
	char next_token[S3_XML_TEXT_MAX];
	char next_key[S3_XML_TEXT_MAX], next_version_id[S3_XML_TEXT_MAX];
	bool truncated;
	char status[16];	  /* Of versioning, Object Lock or a legal hold. */
	uint64_t retain_until_us; /* Unix time, rounded down to a second. */
	uint64_t retention_days;  /* Object Lock's default. */
};

/* False if the XML is malformed, has a DTD or an overlong field, or if `visit`, which may be NULL, returned false. */
bool s3_xml_parse(struct bytes xml, struct s3_document *document, s3_item_fn *visit, void *arg) MUST;

#endif
