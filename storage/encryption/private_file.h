/* A small file (storage/small_file.h) whose content is encrypted with the node's data key, if the node has one. Its
 * version then has the top bit set, and its content is an envelope. Blocks; any thread, since all calls take turns. */
#ifndef DOMICILE_STORAGE_ENCRYPTION_PRIVATE_FILE_H
#define DOMICILE_STORAGE_ENCRYPTION_PRIVATE_FILE_H

#include "storage/encryption/data_keys.h"
#include "storage/small_file.h"

/* Fails as small_file_load() does, or with KEY_UNAVAILABLE. */
enum status private_file_load(
	const struct small_file *format, const char *dir, struct data_keys *keys, struct buffer **content) MUST;
enum status private_file_store(
	const struct small_file *format, const char *dir, struct data_keys *keys, struct bytes content) MUST;
enum status private_file_remove(const struct small_file *format, const char *dir) MUST;

/* These two take files of any format by name. A file that does not exist is no error. */
enum status private_file_usage(const char *dir, const char *name, key_usage_fn *fn, void *arg) MUST;
/* Rewrites the file and its spare unless both have the active key. Deletes a spare that has no file. */
enum status private_file_reencrypt(
	const char *dir, const char *name, const char *temporary_name, struct data_keys *keys) MUST;

#endif
