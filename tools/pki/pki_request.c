/* Certificate signing requests (PKCS #10); see tools/pki/pki.h. */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <string.h>
#include <unistd.h>

#include "policy/ledger_record.h"
#include "tools/pki/pki_internal.h"
#include "wire/pem.h"

enum { SECURITY_BITS_MIN = 112 }; /* RSA 2048. */

static bool file_name_valid(const char *name)
{
	static const char client[] = "client-";
	if (strcmp(name, "node") == 0 || strcmp(name, "admin") == 0 || strcmp(name, "operator") == 0)
		return true;
	if (strncmp(name, client, sizeof(client) - 1) != 0)
		return false;
	const char *region = name + sizeof(client) - 1;
	size_t size = strspn(region, "abcdefghijklmnopqrstuvwxyz0123456789-");
	return size > 0 && size < 64 && region[size] == '\0';
}

static X509_REQ *request_new(EVP_PKEY *key)
{
	X509_REQ *request = X509_REQ_new();
	if (request && X509_REQ_set_pubkey(request, key) == 1 &&
		X509_NAME_add_entry_by_txt(X509_REQ_get_subject_name(request), "CN", MBSTRING_ASC,
			(const unsigned char *)"domicile", -1, -1, 0) == 1 &&
		X509_REQ_sign(request, key, EVP_sha256()) > 0)
		return request;
	X509_REQ_free(request);
	return NULL;
}

enum status pki_create_request(const char *out, const char *name, struct text *why)
{
	char key_path[PKI_PATH_MAX], path[PKI_PATH_MAX];
	if (!file_name_valid(name)) {
		pki_explain(why, "invalid name '", name, "'; use node, admin, operator or client-REGION");
		return STATUS_INVALID;
	}
	if (!pki_path_of(key_path, out, name, ".key", why) || !pki_path_of(path, out, name, ".csr", why))
		return STATUS_INVALID;
	enum status status = pki_make_directory(out, why);
	if (status != STATUS_OK)
		return status;
	EVP_PKEY *key = EVP_EC_gen("P-256");
	X509_REQ *request = key ? request_new(key) : NULL;
	if (request) {
		status = pki_write_key(key_path, key, why);
	} else {
		pki_explain(why, "OpenSSL could not create the request", "", "");
		status = STATUS_NO_MEMORY;
	}
	if (status == STATUS_OK) {
		FILE *file = pki_create_file(path, 0644, &status, why);
		if (file)
			status = pki_finish(file, path, PEM_write_X509_REQ(file, request) == 1, why);
		if (status != STATUS_OK)
			unlink(key_path);
	}
	X509_REQ_free(request);
	EVP_PKEY_free(key);
	ERR_clear_error();
	return status;
}

static bool key_supported(const EVP_PKEY *key)
{
	return (EVP_PKEY_is_a(key, "EC") || EVP_PKEY_is_a(key, "RSA") || EVP_PKEY_is_a(key, "ED25519")) &&
	       EVP_PKEY_get_security_bits(key) >= SECURITY_BITS_MIN &&
	       (!EVP_PKEY_is_a(key, "EC") || EVP_PKEY_get_bits(key) >= 256) &&
	       EVP_PKEY_get_size(key) <= LEDGER_SIGNATURE_MAX;
}

enum status pki_sign_request(const char *dir, const char *out, const struct certificate_name *name, uint32_t days,
	const char *request_file, struct text *why)
{
	BIO *file = pem_open(request_file);
	if (!file) {
		pki_explain(why, request_file, " cannot be read", "");
		return STATUS_NOT_FOUND;
	}
	X509_REQ *request = PEM_read_bio_X509_REQ(file, NULL, NULL, NULL);
	BIO_free(file);
	EVP_PKEY *key = request ? X509_REQ_get0_pubkey(request) : NULL;
	enum status status = STATUS_INVALID;
	if (!key)
		pki_explain(why, request_file, " is not a PEM certificate request; ", "run `domctl cert request`");
	else if (!key_supported(key))
		pki_explain(why, request_file, " has an unsupported key; ",
			"use P-256, P-384, P-521, Ed25519, or RSA with 2048 to 4096 bits");
	else if (X509_REQ_verify(request, key) != 1)
		pki_explain(why, request_file, " is not signed by its own key; ", "create the request again");
	else
		status = pki_issue_for_key(dir, out, name, days, key, why);
	X509_REQ_free(request);
	ERR_clear_error();
	return status;
}
