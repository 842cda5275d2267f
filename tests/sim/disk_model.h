/* tests/sim/disk_model.h: what the simulator does to the modelled disks behind storage/disk.h. A file knows which of
 * its writes have not been synced, a directory which of its names. A process that dies leaves the page cache as it is;
 * a power cut takes what was not synced, wholly or in part. */
#ifndef DOMICILE_TESTS_SIM_DISK_MODEL_H
#define DOMICILE_TESTS_SIM_DISK_MODEL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/prng.h"

/* The process whose files lie under `dir` is dead: its handles and locks have no effect any more. */
void disk_model_crash(const char *dir);
/* The same, and the machine lost power: each un-synced write is lost, kept or torn at a sector, as the prng says. */
void disk_model_power_cut(const char *dir, struct prng *prng);
/* While set, disk_sync says OK and syncs nothing: used to leave a flush half done before a crash. */
void disk_model_skip_sync(const char *dir, bool skip);
void disk_model_fail_sync(const char *dir, bool fail); /* disk_sync fails with IO */
/* As on Linux: the next sync of a written file whose name contains `part` (a literal; NULL: none) fails, and leaves its
 * blocks readable and clean but not durable, until they are written again or power fails. Block n of the file does
 * reach the device if bit n % 64 of `choices` is set. */
void disk_model_drop_next_sync(const char *dir, const char *part, uint64_t choices);
void disk_model_no_direct_io(const char *dir, bool none);    /* disk_write_back says UNSUPPORTED. */
void disk_model_quota(const char *dir, uint64_t free_bytes); /* UINT64_MAX: none; below: growth says NO_SPACE */
/* A quota does not give back what disk_reserve held, as if another program took it at once. A size does. */
void disk_model_size(const char *dir, uint64_t bytes);	 /* 0: unlimited, reported as 1 TiB. Engines take no space. */
void disk_model_occupy(const char *dir, uint64_t bytes); /* Other programs use so much of the size from now on. */
uint64_t disk_model_used(const char *dir);		 /* Bytes of the files under dir. */
/* Flips one bit of one synced, written byte of a file under dir whose name contains `part`. False: there is none. */
bool disk_model_flip(const char *dir, const char *part, struct prng *prng);
/* One written block of the file, at or behind offset `from`, turns into zeroes or fails all reads. False: there is
 * none. */
bool disk_model_lose_block(const char *path, uint64_t from, bool unreadable, struct prng *prng);
/* Of the files under dir whose name contains `part`. The content lasts until the file is written; pages that never were
 * are left out. */
typedef void disk_model_file_fn(void *arg, const char *path, struct bytes content);
void disk_model_files(const char *dir, const char *part, disk_model_file_fn *fn, void *arg);
/* Replaces everything under `to` with a durable copy of what is under `from`, inode numbers included. */
void disk_model_copy(const char *from, const char *to);
void disk_model_delete(const char *path); /* Durably. */
void disk_model_reset(void);
uint64_t disk_model_syncs(void);

#endif
