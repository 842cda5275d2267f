/* See restore/settings.h. */
#include "tools/restore/settings.h"

#include <inttypes.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "policy/map/reach.h"
#include "tools/access/edit.h"
#include "tools/admin/crls.h"
#include "tools/admin/signatures.h"
#include "tools/backup/control.h"
#include "tools/restore/omissions.h"
#include "tools/restore/survey.h"
#include "tools/cli/errors.h"
#include "tools/pki/pki.h"
#include "wire/certificate.h"
#include "wire/pem.h"

enum {
	DIFFERENCES_SHOWN = 20,
	/* The old cluster may have signed changes that reached no target, and min_rules_sequence may name them. */
	SEQUENCE_MARGIN = 1000,
};

/* Prints "restored ...", or in a dry run "would restore ...". */
__attribute__((format(printf, 2, 3))) static void report(const struct restore_plan *plan, const char *format, ...)
{
	const struct invocation *invocation = plan->session.invocation;
	va_list arguments;

	if (invocation->quiet)
		return;
	fputs(invocation->dry_run ? "would restore " : "restored ", stderr);
	va_start(arguments, format);
	vfprintf(stderr, format, arguments);
	va_end(arguments);
	fputc('\n', stderr);
}

/* --- CRLs --------------------------------------------------------------------------------------------------- */

static bool revokes_own_certificate(const struct session *session, const struct crl *crl)
{
	char path[PKI_PATH_MAX];
	X509_REVOKED *entry;

	snprintf(path, sizeof(path), "%s/admin.crt", session->invocation->certs);
	X509 *own = pem_load_certificate(path);
	const bool revoked = own != NULL && X509_CRL_get0_by_cert(crl->list, &entry, own) == 1;

	X509_free(own);
	return revoked;
}

static int check_crls(const struct restore_plan *plan)
{
	const struct restore_settings *settings = plan->settings;
	const struct session *session = &plan->session;

	if (!map_feature(settings->map, FEATURE_FULL_BACKUP))
		fputs("warning: the backup was made below feature level 3, so it lacks the CRLs and any later change\n"
		      "of rights; run `domctl cert publish-crl` for each CRL, and review `domctl access list`\n",
			stderr);
	for (uint32_t i = 0; i < settings->record.crl_count; i++) {
		if (map_authority_counts(session->map, NULL, settings->record.crls[i].ca) &&
			revokes_own_certificate(session, &settings->crls[i]))
			return fail(session->invocation, "DOM-G003", "this would lock you out; nothing was restored",
				"issue a new certificate with `domctl cert create-admin`, and restore with that",
				"the backup's CRL revokes %s/admin.crt", session->invocation->certs);
	}
	return EXIT_OK;
}

static int restore_crl(struct restore_plan *plan, const struct settings_crl *id, const struct crl *crl)
{
	struct session *session = &plan->session;
	const char *ca = crl_ca_name(session->map, id->ca), *former = crl_ca_name(plan->settings->map, id->ca);
	struct settings_crl held_id = *id;
	struct crl_summary held;

	if (ca == NULL) {
		if (former != NULL)
			fprintf(stderr,
				"note: the CRL of %s is not restored, because this cluster does not accept that CA; "
				"publish it if you add the CA\n",
				former);
		return EXIT_OK;
	}
	const bool holds = crl_newest_published(session, id->ca, &held);

	snprintf(held_id.number, sizeof(held_id.number), "%s", holds ? held.number : "");
	if (holds && memcmp(held.digest, crl->summary.digest, SHA256_SIZE) != 0 &&
		settings_crl_compare(&held_id, id) >= 0) {
		fprintf(stderr,
			"warning: kept this cluster's CRL of %s (number %s, %u revoked) instead of the backup's "
			"(number "
			"%s, %u revoked); check that it revokes the same certificates\n",
			ca, held.number, held.revoked, crl->summary.number, crl->summary.revoked);
		return EXIT_OK;
	}
	const int code = session->invocation->dry_run ? EXIT_OK : crl_publish(session, ca, crl);

	if (code == EXIT_OK)
		report(plan, "the CRL of %s: number %s, %u revoked", ca, crl->summary.number, crl->summary.revoked);
	return code;
}

/* --- the access table --------------------------------------------------------------------------------------- */

/* The backup's table, in which the restoring administrator has the admin role. *adds_role says if that is new. */
static struct access_draft wanted_access(const struct restore_plan *plan, bool *adds_role)
{
	struct access_draft draft = access_draft_of(&plan->settings->map->access);
	char own[PRINCIPAL_TEXT_MAX];

	*adds_role = false;
	if (draft.settings.enabled) {
		access_own_principal(&plan->session, own);
		struct draft_principal *principal = access_draft_add(&draft, own);

		*adds_role = (principal->roles & ACCESS_ROLE_ADMIN) == 0;
		principal->roles = *adds_role ? ACCESS_ROLE_ADMIN : principal->roles;
	}
	return draft;
}

static bool same_grants(const struct draft_principal *a, const struct draft_principal *b)
{
	bool same = a->grant_count == b->grant_count;

	for (uint32_t i = 0; same && i < a->grant_count; i++) {
		const struct draft_grant *other = draft_grant_find(b, bytes_of(a->grants[i].prefix, a->grants[i].size));

		same = other != NULL && other->rights == a->grants[i].rights;
	}
	return same;
}

/* NULL if there is no difference. */
static const char *difference_of(const struct draft_principal *here, const struct draft_principal *backup)
{
	if (here == NULL || backup == NULL)
		return here == NULL ? "is only in the backup" : "is only in this cluster";
	if (here->roles != backup->roles)
		return "has another role in the backup";
	if (!same_grants(here, backup))
		return "has other grants in the backup";
	if (!bytes_equal(here->credential, backup->credential))
		return here->credential.size == 0 ? "has a secret only in the backup"
						  : "has another secret in the backup";
	return here->rate != backup->rate || here->burst != backup->burst ? "has another rate limit in the backup"
									  : NULL;
}

static void note_difference(FILE *out, unsigned *count, const char *name, const char *difference)
{
	if (difference != NULL && ++*count <= DIFFERENCES_SHOWN && out != NULL)
		fprintf(out, "  %s %s\n", name, difference);
}

/* Counts how this cluster's table differs from the wanted one, and prints that unless `out` is NULL. */
static unsigned compare_access(const struct restore_plan *plan, FILE *out)
{
	bool adds_role;
	struct access_draft here = access_draft_of(&plan->session.map->access),
			    backup = wanted_access(plan, &adds_role);
	unsigned count = 0;

	if (here.settings.enabled != backup.settings.enabled)
		note_difference(out, &count, "access control",
			here.settings.enabled ? "is off in the backup" : "is on in the backup");
	if (here.settings.require_erase != backup.settings.require_erase)
		note_difference(out, &count, "require_erase",
			here.settings.require_erase ? "is off in the backup" : "is on in the backup");
	if (here.settings.rate != backup.settings.rate || here.settings.burst != backup.settings.burst)
		note_difference(out, &count, "the default rate limit", "is another in the backup");
	for (const struct draft_principal *at = here.principals; at < here.principals + here.count; at++)
		note_difference(out, &count, at->name, difference_of(at, access_draft_find(&backup, at->name)));
	for (uint32_t i = 0; i < backup.count; i++) {
		if (access_draft_find(&here, backup.principals[i].name) == NULL)
			note_difference(
				out, &count, backup.principals[i].name, difference_of(NULL, &backup.principals[i]));
	}
	if (count > DIFFERENCES_SHOWN && out != NULL)
		fprintf(out, "  and %u more\n", count - DIFFERENCES_SHOWN);
	access_draft_free(&here);
	access_draft_free(&backup);
	return count;
}

static int check_access(const struct restore_plan *plan)
{
	struct restore_settings *settings = plan->settings;
	const struct cluster_map *map = plan->session.map;
	char cure[256], command[RESTORE_COMMAND_MAX];

	if (compare_access(plan, NULL) == 0)
		return EXIT_OK;
	settings->sets_access = map->access.changed_epoch == 0 || settings->replaces;
	if (map->access.changed_epoch == 0)
		return EXIT_OK;
	const bool opens =
		!settings->replaces && settings->map->access.settings.enabled && !map->access.settings.enabled;

	fprintf(stderr, "%s access rights, which differ from the backup's:\n",
		settings->replaces ? "--settings replace discards this cluster's"
		: opens		   ? "this cluster has its own"
				   : "warning: keeping this cluster's");
	compare_access(plan, stderr);
	snprintf(cure, sizeof(cure), "pass --settings replace --confirm %s to take the backup's rights%s", map->name,
		opens ? ", or run `domctl access enable` to keep your own" : "");
	if (opens)
		return fail(plan->session.invocation, "DOM-A001", "every client could use the restored keys", cure,
			"the backup has access control on, and this cluster has it off");
	if (plan->session.invocation->in_cluster_restore)
		fprintf(stderr,
			"to take the backup's rights, and bring back keys deleted since, run `%s --settings replace "
			"--confirm %s`\n",
			restore_command_text(plan->session.invocation, plan->source_cluster, command), map->name);
	else if (!settings->replaces)
		fprintf(stderr, "%s\n", cure);
	return EXIT_OK;
}

static int edit_access(struct session *session, struct access_draft *draft, void *arg)
{
	const struct restore_plan *plan = arg;
	bool adds_role;

	if (session->map->access.changed_epoch != 0 && !plan->settings->replaces && compare_access(plan, NULL) != 0)
		return fail(session->invocation, "DOM-P005", "the access rights were not restored",
			"run the restore again", "another administrator has just changed them");
	access_draft_free(draft);
	*draft = wanted_access(plan, &adds_role);
	return EXIT_OK;
}

static int restore_access(struct restore_plan *plan)
{
	const struct access_table *table = &plan->settings->map->access;
	struct access_outcome outcome;
	char own[PRINCIPAL_TEXT_MAX];
	bool adds_role;
	int code = access_edit(&plan->session, "the access rights were not restored", edit_access, plan, &outcome);

	if (code == EXIT_OK && !plan->session.invocation->dry_run)
		code = session_refresh_upto(&plan->session, outcome.answer.epoch);
	if (code != EXIT_OK)
		return code;
	report(plan, "the rights, secrets and rate limits of %u principals; access control is %s",
		table->principal_count, table->settings.enabled ? "on" : "off");
	struct access_draft draft = wanted_access(plan, &adds_role);

	access_draft_free(&draft);
	access_own_principal(&plan->session, own);
	if (adds_role)
		fprintf(stderr, "warning: %s keeps the admin role, which it did not have in the backup\n", own);
	return EXIT_OK;
}

/* --- signed rules ------------------------------------------------------------------------------------------- */

static int check_owners(const struct restore_plan *plan, const struct policy *policy)
{
	const struct cluster_map *map = plan->session.map;

	for (unsigned i = 0; i < policy->owners.count; i++) {
		if (map_region_at(map, policy->owners.at[i].text) == NULL)
			return fail(plan->session.invocation, "DOM-B023",
				"the backup's rules do not fit this cluster; nothing was restored",
				"add that region, or apply your own policy of that name and run the restore again",
				"owner %s of policy %s is not a registered region", policy->owners.at[i].text,
				policy->name);
	}
	return EXIT_OK;
}

static int check_signing(struct restore_plan *plan)
{
	const struct cluster_map *map = plan->session.map;
	const struct rules_statement *then = &plan->settings->map->signed_rules.seal->statement;
	const struct rules_statement *now = &map->signed_rules.seal->statement;
	bool creates_owned = false;

	for (uint32_t i = 0; i < plan->rules->policy_count; i++) {
		const struct policy *policy = &plan->rules->policies[i];

		creates_owned |= policy->owners.count > 0 && map_policy_by_name(map, policy->name) == NULL;
	}
	if (!then->required && !creates_owned)
		return EXIT_OK;
	if (now->sequence <= then->sequence || (!now->required && (creates_owned || plan->settings->replaces)))
		plan->settings->sequence =
			(now->sequence > then->sequence ? now->sequence : then->sequence) + SEQUENCE_MARGIN;
	else if (!now->required)
		fputs("warning: the backup's rules were signed, but signatures stay off, because they were turned off "
		      "in "
		      "this cluster\n",
			stderr);
	if (creates_owned && !plan->session.invocation->quiet)
		fputs(map_has_owned_policy(map)
				? "note: this cluster has policies with owners, who must approve any binding that "
				  "takes "
				  "keys from them\n"
				: "note: policies come back with their owners; that needs no approval\n",
			stderr);
	return plan->settings->sequence != 0 ? rules_check_can_sign(&plan->session) : EXIT_OK;
}

int restore_settings_waive_owners(const struct restore_plan *plan, struct change *trial)
{
	int code = EXIT_OK;

	assert(trial->dry_run);
	if (plan->settings->sequence == 0 || signed_rules_required(&plan->session.map->signed_rules))
		return EXIT_OK;
	for (uint32_t i = 0; code == EXIT_OK && i < trial->policy_count; i++) {
		/* It comes back closed and without shards, which meta tells by its owner. */
		if (policy_lacks_owner(plan->rules, &trial->policies[i]))
			continue;
		code = check_owners(plan, &trial->policies[i]);
		trial->policies[i].owners.count = 0;
	}
	return code;
}

static int restore_signing(struct restore_plan *plan)
{
	const int code =
		plan->session.invocation->dry_run ? EXIT_OK : rules_sign_from(&plan->session, plan->settings->sequence);

	if (code == EXIT_OK)
		report(plan, "signed rules: signatures are required, from sequence %" PRIu64, plan->settings->sequence);
	return code;
}

/* --- schedules ---------------------------------------------------------------------------------------------- */

/* The fingerprint identifies a store even under another name or URL. */
static const struct backup_target *same_store(const struct backup_state *state, const struct backup_target *target)
{
	for (uint32_t i = 0; i < state->target_count; i++) {
		if (memcmp(state->targets[i].fingerprint, target->fingerprint, sizeof(target->fingerprint)) == 0)
			return &state->targets[i];
	}
	return NULL;
}

/* NULL if the schedule is to be restored. */
static const char *schedule_obstacle(const struct restore_plan *plan, const struct backup_target *target)
{
	const struct invocation *invocation = plan->session.invocation;
	const struct backup_state *state = &plan->session.map->backup;
	bool in_use;

	if (target == NULL)
		return "this cluster does not have that target";
	if (target->read_only)
		return "the target is read-only";
	/* Its first backup would hide the one that has the rest. */
	if (plan->request.selection.scope != RESTORE_ALL || flag_given(invocation, "policy") ||
		flag_given(invocation, "target") || omissions_first_requested(plan->omissions) != NULL ||
		(invocation->argument_count > 0 && plan->part_count < plan->rules->policy_count))
		return "this restore is partial";
	in_use = !backup_schedule_equal(&target->schedule, &(struct backup_schedule){ 0 });
	for (uint32_t i = 0; i < state->stream_count; i++)
		in_use |= state->streams[i].target == target->id;
	return in_use && !plan->settings->replaces ? "this cluster has its own backups or schedule there" : NULL;
}

int restore_apply_schedules(struct restore_plan *plan)
{
	const struct cluster_map *then = plan->settings->map;
	int code = EXIT_OK;

	for (uint32_t i = 0; code == EXIT_OK && then != NULL && i < then->backup.target_count; i++) {
		const struct backup_target *old = &then->backup.targets[i];
		const struct backup_target *target = same_store(&plan->session.map->backup, old);
		const char *obstacle = schedule_obstacle(plan, target);
		struct change_answer answer;

		if (backup_schedule_equal(&old->schedule, &(struct backup_schedule){ 0 }) ||
			(target != NULL && backup_schedule_equal(&old->schedule, &target->schedule)))
			continue;
		if (obstacle != NULL) {
			if (!plan->session.invocation->in_cluster_restore) /* That sets the remaining schedules. */
				fprintf(stderr, "note: the schedule of target %s is not restored, because %s\n",
					old->name, obstacle);
			continue;
		}
		struct backup_change change = backup_change_naming(BACKUP_SET_SCHEDULE, target);

		change.set_schedule.schedule = old->schedule;
		code = backup_submit(&plan->session, &change, "the schedule was not restored", &answer);
		if (code == EXIT_OK)
			report(plan, "the schedule of target %s", change.set_schedule.name);
	}
	return code;
}

/* --- all of them -------------------------------------------------------------------------------------------- */

static int read_mode(const struct restore_plan *plan, bool *keeps)
{
	const struct invocation *invocation = plan->session.invocation;
	const struct cluster_map *map = plan->session.map;
	const char *mode = flag_text(invocation, "settings");
	const bool own = memcmp(map->cluster, plan->rules->cluster, sizeof(map->cluster)) == 0;
	char cure[160];

	plan->settings->replaces = mode != NULL && strcmp(mode, "replace") == 0;
	*keeps = own || (mode != NULL && strcmp(mode, "keep") == 0);
	if (mode != NULL && !plan->settings->replaces && strcmp(mode, "keep") != 0)
		return fail(invocation, "DOM-U003", "invalid --settings", "pass keep or replace", "got '%s'", mode);
	if (own && plan->settings->replaces)
		return fail(invocation, "DOM-U003", "--settings replace would undo this cluster's own revocations",
			"leave it out, and change rights with `domctl access`", "this cluster made the backup");
	snprintf(cure, sizeof(cure), "pass --confirm %s; --dry-run shows what would change", map->name);
	if (plan->settings->replaces && !invocation->dry_run &&
		(invocation->confirm == NULL || strcmp(invocation->confirm, map->name) != 0))
		return fail(
			invocation, "DOM-A001", "--settings replace discards this cluster's access rights", cure, NULL);
	if (*keeps && !own)
		fputs("warning: --settings keep: no rights, CRLs, signed rules or schedules are restored\n", stderr);
	if (*keeps && plan->rules->access.settings.enabled && !map->access.settings.enabled)
		fputs("warning: the backup was made with access control on, but this cluster has it off, so every\n"
		      "client can use the restored keys\n",
			stderr);
	return EXIT_OK;
}

int restore_check_settings(struct restore_plan *plan)
{
	bool keeps;

	plan->settings = restore_must(calloc(1, sizeof(*plan->settings)));
	int code = read_mode(plan, &keeps);

	if (code != EXIT_OK || keeps)
		return code;
	code = restore_read_settings(plan, plan->settings);
	if (code == EXIT_OK)
		code = check_crls(plan);
	if (code == EXIT_OK)
		code = check_access(plan);
	return code == EXIT_OK ? check_signing(plan) : code;
}

/* Each step is atomic, and a later run finds the finished ones unnecessary. */
int restore_apply_settings(struct restore_plan *plan)
{
	const struct restore_settings *settings = plan->settings;
	int code = EXIT_OK;

	for (uint32_t i = 0; code == EXIT_OK && i < settings->record.crl_count; i++)
		code = restore_crl(plan, &settings->record.crls[i], &settings->crls[i]);
	if (code == EXIT_OK && settings->sets_access)
		code = restore_access(plan);
	return code == EXIT_OK && settings->sequence != 0 ? restore_signing(plan) : code;
}

void restore_settings_free(struct restore_settings *settings)
{
	if (settings == NULL)
		return;
	for (uint32_t i = 0; i < settings->record.crl_count; i++)
		crl_free(&settings->crls[i]);
	free(settings->map);
	free(settings);
}
