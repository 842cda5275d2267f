/* Reads the XML replies of S3, with Expat. Does no I/O. */
#ifndef DOMICILE_STORAGE_BACKUP_S3_XML_H
#define DOMICILE_STORAGE_BACKUP_S3_XML_H

#include "base/bytes.h"
#include "base/status.h"

enum { S3_XML_TEXT_MAX = 2048 }; /* Bytes of an element's text, with the NUL. */

/* An object in a listing, or an unfinished upload. */
struct s3_item {
	char key[S3_XML_TEXT_MAX];
	char upload_id[S3_XML_TEXT_MAX];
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
	bool truncated;
};

/* False if the XML is malformed, has a DTD or an overlong field, or if `visit`, which may be NULL, returned false. */
bool s3_xml_parse(struct bytes xml, struct s3_document *document, s3_item_fn *visit, void *arg) MUST;

#endif
