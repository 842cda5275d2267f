/* Gives OpenSSL the PEM files that users supply, repaired by base/pem_text.h. Any thread. */
#ifndef DOMICILE_WIRE_PEM_H
#define DOMICILE_WIRE_PEM_H

#include "base/pem_text.h"

struct bio_st;
struct ssl_ctx_st;
struct x509_st;
struct x509_store_st;

/* A BIO for PEM_read_bio_*(), which the caller frees. It is wiped then, so it may hold a key. NULL: see errno. */
struct bio_st *pem_open_text(struct bytes text) MUST;
struct bio_st *pem_open(const char *path) MUST;

struct x509_st *pem_load_certificate(const char *path) MUST; /* The first one; NULL if there is none. */
/* These fail on a damaged block, or if the file has nothing of the kind, and leave the cause in OpenSSL's error queue.
 */
bool pem_load_cas(struct x509_store_st *store, const char *path) MUST;
bool pem_use_chain(struct ssl_ctx_st *context, const char *path) MUST; /* The leaf, then its intermediates. */
bool pem_use_key(struct ssl_ctx_st *context, const char *path) MUST;
/* The same from a BIO, which they free. They fail if it is NULL. */
bool pem_take_cas(struct x509_store_st *store, struct bio_st *file) MUST;
bool pem_take_chain(struct ssl_ctx_st *context, struct bio_st *file) MUST;
bool pem_take_key(struct ssl_ctx_st *context, struct bio_st *file, bool may_prompt) MUST;

#endif
