/* domctl audit check-list: verifies the receipt of every subject in a list, offline. It ignores the summary in DIR,
 * which nobody has signed. */
#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/view/json.h"
#include "tools/audit/cmd_audit.h"
#include "tools/audit/receipt_check.h"
#include "tools/cli/errors.h"
#include "tools/erasure/list_run.h"

struct checker {
	const struct list_run *run;
	const struct trusted *trusted;
};

/* Returns an exit code, and prints nothing. *why is valid until the next call. */
static int verify(const struct checker *checker, uint32_t at, json_t *file, const char **why)
{
	static struct kept_error error;

	errors_divert(errors_keep, &error);
	const int code = receipt_check_subject(
		checker->run->invocation, checker->trusted, file, checker->run->list.names[at].text);

	errors_divert(NULL, NULL);
	*why = error.why;
	return code;
}

static json_t *load_earlier(const void *checker, uint32_t at, const char *path)
{
	json_t *file = json_load_file(path, JSON_REJECT_DUPLICATES, NULL);
	const char *why;

	if (file != NULL && verify(checker, at, file, &why) == EXIT_OK)
		return file;
	json_decref(file);
	return NULL;
}

static void check_file(struct list_run *run, uint32_t at, const struct trusted *trusted, json_t *file)
{
	const struct checker checker = { run, trusted };
	const char *why;
	const int code = verify(&checker, at, file, &why);

	if (code != EXIT_OK) {
		list_run_set(run, at, code == EXIT_PARTIAL ? LIST_INCOMPLETE : LIST_INVALID, why);
		return;
	}
	(void)list_run_set_complete(run, at, file, load_earlier, &checker);
	if (run->cluster == NULL)
		run->cluster = json_incref(json_object_get(file, "cluster"));
}

static void check_receipt(struct list_run *run, uint32_t at, const struct trusted *trusted)
{
	char path[PATH_MAX];
	json_error_t error;

	list_receipt_path(run, at, 0, path);
	run->entries[at].has_receipt = access(path, F_OK) == 0;
	if (!run->entries[at].has_receipt) {
		list_run_set(run, at, LIST_INCOMPLETE, "the directory has no receipt for it");
		return;
	}
	json_t *file = json_load_file(path, JSON_REJECT_DUPLICATES, &error);

	if (file == NULL)
		list_run_set(run, at, LIST_INVALID, error.text);
	else
		check_file(run, at, trusted, file);
	json_decref(file);
}

static int check_all(struct list_run *run)
{
	const char *directory = run->invocation->arguments[1];
	struct trusted trusted;
	struct stat info;
	const int error = stat(directory, &info) != 0 || access(directory, X_OK) != 0 ? errno : 0;

	if (error != 0 || !S_ISDIR(info.st_mode))
		return fail(run->invocation, "DOM-D003", "cannot read the receipts", NULL, "%s: %s", directory,
			strerror(error != 0 ? error : ENOTDIR));
	const int code = audit_trust(run->invocation, &trusted);

	if (code != EXIT_OK)
		return code;
	for (uint32_t i = 0; i < run->list.count; i++) {
		check_receipt(run, i, &trusted);
		progress_show(&run->progress, i + 1);
	}
	trusted_free(&trusted);
	return list_run_report(run);
}

int run_audit_check_list(const struct invocation *invocation)
{
	struct list_run run;
	int code = list_run_begin(&run, invocation, "no receipt was checked");

	if (code == EXIT_OK)
		code = check_all(&run);
	list_run_end(&run);
	return code;
}
