/* See crl_record.h. The content is the lists in DER form, one after the other. */
#include "server/daemon/crl_record.h"

#include <errno.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <sys/stat.h>

#include "storage/disk.h"
#include "storage/small_file.h"
#include "wire/revocations.h"

static const struct small_file record_file = { CRL_RECORD_NAME, CRL_RECORD_NAME ".new", "DOMICRA\n", 1 };

enum status crl_record_store(const char *dir, const struct revocations *accepted)
{
	BIO *der = BIO_new(BIO_s_mem());
	bool encoded = der != NULL;
	enum status status = STATUS_NO_MEMORY;

	for (unsigned i = 0; encoded && revocations_at(accepted, i) != NULL; i++)
		encoded = i2d_X509_CRL_bio(der, revocations_at(accepted, i)) == 1;
	if (encoded) {
		char *data;
		const long size = BIO_get_mem_data(der, &data);

		status = small_file_store(&record_file, dir, bytes_of(data, (size_t)size));
	}
	BIO_free(der);
	return status;
}

/* If the data directory itself is unusable, opening the node will say so. */
static bool has_record(const char *dir)
{
	char path[DISK_PATH_MAX];
	struct stat about;

	snprintf(path, sizeof(path), "%s/%s", dir, record_file.name);
	return lstat(path, &about) == 0 || errno == EIO;
}

enum status crl_record_check(const char *dir, const struct revocations *fresh, const char **why)
{
	struct buffer *content = NULL;

	*why = "the record of the previous CRLs cannot be read";
	if (!has_record(dir))
		return STATUS_OK;
	enum status status = small_file_load(&record_file, dir, &content);
	if (status != STATUS_OK)
		return status;
	const unsigned char *at = content->data, *const end = at + content->size;
	while (status == STATUS_OK && at < end) {
		X509_CRL *old = d2i_X509_CRL(NULL, &at, end - at);

		if (old == NULL)
			status = STATUS_CORRUPT;
		else if (!revocations_keep(fresh, old, why))
			status = STATUS_CONFLICT;
		X509_CRL_free(old);
	}
	buffer_unref(content);
	return status;
}
