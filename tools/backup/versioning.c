/* See tools/backup/versioning.h. */
#include "tools/backup/versioning.h"

#include <inttypes.h>
#include <stdio.h>

#include "tools/backup/inventory.h"
#include "tools/cli/output.h"

static void warn_of_missing_right(const char *right, const char *consequence)
{
	fprintf(stderr, "warning: the credentials lack %s, or the server that feature, so %s\n", right, consequence);
}

void versioning_print_findings(const struct backup_target *target, const json_t *versioning)
{
	const char *lock = field_text(versioning, "lock");
	const uint64_t days = field_u64(versioning, "lock_days");
	const bool may_list = json_is_true(json_object_get(versioning, "may_list"));
	const bool may_delete = json_is_true(json_object_get(versioning, "may_delete"));

	if (versioning == NULL)
		return;
	fprintf(stderr, "note: the bucket of target %s is versioned", target->name);
	if (days > 0)
		fprintf(stderr, ", and Object Lock keeps each object for %" PRIu64 " day%s", days,
			days == 1 ? "" : "s");
	else if (strcmp(lock, "on") == 0)
		fputs(" and has Object Lock", stderr);
	if (may_list && may_delete)
		fprintf(stderr, "; pruning deletes old versions%s",
			strcmp(lock, "off") == 0 ? "" : " that are not locked");
	fputc('\n', stderr);
	if (target->read_only)
		return;
	if (!may_list)
		warn_of_missing_right("s3:ListBucketVersions", "pruned backups stay, and receipts cannot name them");
	if (!may_delete)
		warn_of_missing_right(
			"s3:DeleteObjectVersion", "pruned backups stay until a lifecycle rule deletes them");
	if (strcmp(lock, "unknown") == 0)
		warn_of_missing_right("s3:GetBucketObjectLockConfiguration", "receipts cannot say when backups end");
}

static void print_end(const json_t *old, bool dry_run)
{
	const char *reason = field_text(old, "reason");

	if (strcmp(reason, "object_lock") == 0)
		printf("until %.19sZ (Object Lock); a prune after that deletes them\n", field_text(old, "held_until"));
	else if (strcmp(reason, "legal_hold") == 0)
		puts("for an unknown time, because some have a legal hold; release it, then prune again");
	else if (strcmp(reason, "cannot_delete") == 0)
		puts("for an unknown time; allow s3:DeleteObjectVersion, or let a lifecycle rule delete them");
	else if (dry_run)
		puts("if they are locked");
	else
		puts("for an unknown time; check the bucket's policy, and allow s3:GetObjectRetention and "
		     "s3:GetObjectLegalHold");
}

void versioning_print_pruned(const json_t *result)
{
	const json_t *old = json_object_get(result, "old_versions");
	const char *target = field_text(result, "target");
	const bool dry_run = json_is_true(json_object_get(result, "dry_run"));

	if (old == NULL)
		return;
	if (strcmp(field_text(old, "reason"), "cannot_list") == 0) {
		printf("target %s is versioned, so removed objects stay for an unknown time; allow "
		       "s3:ListBucketVersions "
		       "and s3:DeleteObjectVersion, or let a lifecycle rule delete them\n",
			target);
		return;
	}
	printf("target %s is versioned; old versions %s: %" PRIu64 "\n", target, dry_run ? "to delete" : "deleted",
		field_u64(old, "removed"));
	if (field_u64(old, "remaining") > 0) {
		json_t *size = json_size_text(field_u64(old, "remaining_bytes"));

		printf("old versions in target %s (%" PRIu64 ", %s) stay ", target, field_u64(old, "remaining"),
			json_string_value(size));
		print_end(old, dry_run);
		json_decref(size);
	}
	if (field_u64(old, "spared") > 0)
		printf("old versions in target %s (%" PRIu64 ") stay with the backups that they belong to; check those "
		       "with `domctl backup verify`\n",
			target, field_u64(old, "spared"));
}
