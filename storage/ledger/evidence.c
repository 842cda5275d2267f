/* See evidence.h. The next round repeats whatever fails. */
#include "storage/ledger/evidence.h"

#include <string.h>

#include "storage/ledger/ledger.h"
#include "storage/salvage.h"
#include "storage/small_file.h"

struct round {
	struct evidence_check *check;
	char ledger[DISK_PATH_MAX], dir[DISK_PATH_MAX];
	bool found; /* A file is unreadable. */
};

static bool check_file(void *arg, const char *name)
{
	struct round *round = arg;
	struct evidence_check *check = round->check;
	char path[DISK_PATH_MAX] = "";
	struct salvaged file;

	if (strstr(name, ".led") == NULL || small_file_path(round->dir, name, path) != STATUS_OK)
		return true;
	disk_evict(path);
	const enum status status = salvage_read(path, LEDGER_FILE_MAX, &file);

	round->found = status == STATUS_OK ? file.unreadable : status_is_damage(status);
	if (round->found) {
		check->rounds = strcmp(check->path, path) == 0 ? check->rounds + 1 : 1;
		memcpy(check->path, path, sizeof(path));
		if (check->rounds >= SALVAGE_UNREADABLE_ROUNDS)
			(void)!salvage_rewrite(round->dir, name, "rewrite.new", buffer_bytes(file.bytes));
	}
	buffer_unref(file.bytes);
	return !round->found;
}

static bool check_directory(void *arg, const char *name)
{
	struct round *round = arg;

	if (strncmp(name, "damaged-", strlen("damaged-")) == 0 &&
		small_file_path(round->ledger, name, round->dir) == STATUS_OK)
		(void)!disk_list(round->dir, check_file, round);
	return !round->found;
}

void ledger_check_evidence(const char *data, struct evidence_check *check)
{
	struct round round = { .check = check };

	if (small_file_path(data, "ledger", round.ledger) == STATUS_OK)
		(void)!disk_list(round.ledger, check_directory, &round);
	if (!round.found)
		check->rounds = 0;
}
