/* See wire/pem.h. */
#include "wire/pem.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>

/* Consumes `text`, which may be NULL. */
static BIO *bio_of(struct buffer *text)
{
	if (!text)
		return NULL;
	BIO *bio = text->size <= INT32_MAX ? BIO_new(BIO_s_secmem()) : NULL;
	if (bio && text->size > 0 && BIO_write(bio, text->data, (int)text->size) != (int)text->size) {
		BIO_free(bio);
		bio = NULL;
	}
	if (bio)
		BIO_set_mem_eof_return(bio, 0);
	pem_free(text);
	errno = ENOMEM;
	return bio;
}

BIO *pem_open_text(struct bytes text)
{
	return bio_of(pem_normalize(text));
}

BIO *pem_open(const char *path)
{
	return bio_of(pem_read_file(path));
}

X509 *pem_load_certificate(const char *path)
{
	BIO *file = pem_open(path);
	X509 *certificate = file ? PEM_read_bio_X509(file, NULL, NULL, NULL) : NULL;
	BIO_free(file);
	ERR_clear_error();
	return certificate;
}

/* After a read has failed: it found the end of the file, not a damaged block. */
static bool ended_cleanly(void)
{
	const unsigned long error = ERR_peek_last_error();
	if (ERR_GET_LIB(error) != ERR_LIB_PEM || ERR_GET_REASON(error) != PEM_R_NO_START_LINE)
		return false;
	ERR_clear_error();
	return true;
}

/* Without a callback, OpenSSL takes this as the passphrase instead of prompting for one. */
static char no_passphrase[] = "";

bool pem_take_cas(X509_STORE *store, BIO *file)
{
	bool good = file != NULL, found = false;
	for (X509 *ca; good && (ca = PEM_read_bio_X509_AUX(file, NULL, NULL, no_passphrase)) != NULL; X509_free(ca))
		found = good = X509_STORE_add_cert(store, ca) == 1;
	BIO_free(file);
	return found && ended_cleanly();
}

bool pem_take_chain(SSL_CTX *context, BIO *file)
{
	X509 *leaf = file ? PEM_read_bio_X509_AUX(file, NULL, NULL, no_passphrase) : NULL;
	bool good = leaf && SSL_CTX_use_certificate(context, leaf) == 1 && SSL_CTX_clear_chain_certs(context) == 1;
	for (X509 *ca; good && (ca = PEM_read_bio_X509(file, NULL, NULL, no_passphrase)) != NULL; X509_free(ca))
		good = SSL_CTX_add1_chain_cert(context, ca) == 1;
	X509_free(leaf);
	BIO_free(file);
	return good && ended_cleanly();
}

bool pem_take_key(SSL_CTX *context, BIO *file, bool may_prompt)
{
	EVP_PKEY *key = file ? PEM_read_bio_PrivateKey(file, NULL, NULL, may_prompt ? NULL : no_passphrase) : NULL;
	const bool good = key && SSL_CTX_use_PrivateKey(context, key) == 1;
	EVP_PKEY_free(key);
	BIO_free(file);
	return good;
}

bool pem_load_cas(X509_STORE *store, const char *path)
{
	return pem_take_cas(store, pem_open(path));
}

bool pem_use_chain(SSL_CTX *context, const char *path)
{
	return pem_take_chain(context, pem_open(path));
}

bool pem_use_key(SSL_CTX *context, const char *path)
{
	return pem_take_key(context, pem_open(path), true);
}
