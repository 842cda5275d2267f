/* Checks that the files in ledger/damaged-FIRST-N/ can be read, as a search for erased data needs. Blocks; any thread.
 */
#ifndef DOMICILE_STORAGE_LEDGER_EVIDENCE_H
#define DOMICILE_STORAGE_LEDGER_EVIDENCE_H

#include "storage/disk.h"

struct evidence_check {
	char path[DISK_PATH_MAX]; /* The first file that the last round could not read. */
	unsigned rounds;	  /* Rounds in a row that ended at that file. 0 at first. */
};

/* Runs one round. A file that stays unreadable for SALVAGE_UNREADABLE_ROUNDS is replaced by its readable blocks. */
void ledger_check_evidence(const char *data, struct evidence_check *check);

#endif
