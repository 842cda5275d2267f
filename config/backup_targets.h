/* The `backup` section of a topology file, and the values of a schedule, which it shares with `domctl backup`.
 *
 *   backup:
 *     eu: { url: "file:///mnt/backup/eu", place: eu/de, key_file: secrets/eu.key, every: 1h, keep: 30d } */
#ifndef DOMICILE_CONFIG_BACKUP_TARGETS_H
#define DOMICILE_CONFIG_BACKUP_TARGETS_H

#include "config/secret_file.h"
#include "policy/map/backup.h"

enum { BACKUP_FULL_EVERY_DEFAULT_S = 7 * 24 * 3600 };

struct file_target {
	struct backup_target target; /* Has the name, URL, full place, archive, read_only and schedule. */
	struct secret_file key, credentials;
	bool node_credentials;
	uint32_t line;
};

struct file_targets {
	uint32_t count;
	struct file_target at[BACKUP_TARGETS_MAX];
};

/* Whole seconds. "off" is 0. */
bool backup_period_parse(const char *text, uint32_t *seconds) MUST;
/* A size of at least 1 KiB, with or without "/s". "off" is 0. */
bool backup_rate_parse(const char *text, uint64_t *rate) MUST;

#endif
