/* See production_probes.h. */
#include "tools/admin/production_probes.h"

#include <inttypes.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/view/encryption.h"
#include "client/view/json.h"
#include "client/view/production.h"
#include "policy/backup/summary.h"
#include "tools/admin/crls.h"
#include "tools/backup/inventory.h"
#include "tools/cli/signing.h"
#include "tools/cli/wait.h"
#include "tools/pki/pki.h"
#include "wire/pem.h"

enum { NAME_SIZE = PKI_PATH_MAX + 64 };

/* --- encryption ----------------------------------------------------------------------------------------------- */

enum { MEASURE_ROUNDS = 10, MEASURE_PAUSE_MS = 300 };

struct measuring {
	const struct cluster_map *map;
	struct statuses *statuses;
	bool outdated; /* A node answered with a measurement from before its latest key or replica. */
};

static void take_measurement(void *arg, uint32_t at, struct bytes answer, const char *why)
{
	struct measuring *measuring = arg;
	json_t *status = measuring->statuses->at[at].json;
	json_t *json =
		why == NULL && status != NULL ? json_loadb((const char *)answer.data, answer.size, 0, NULL) : NULL;
	const struct encryption_report report = { .node = &measuring->map->nodes[at], .json = json };
	enum encryption_verdict verdict;

	if (json == NULL)
		return;
	json_decref(encryption_item(measuring->map, NULL, &report, &verdict));
	measuring->outdated |= verdict == ENCRYPTION_UNMEASURED;
	set(status, "encryption", json);
}

/* A node rests between measurements, and answers with its last one meanwhile. */
void production_measure(struct session *session, struct statuses *statuses)
{
	struct measuring measuring = { session->map, statuses, .outdated = true };
	struct wait wait = wait_begin_counted(session->invocation, MEASURE_ROUNDS - 1, MEASURE_PAUSE_MS);

	assert(statuses->count == session->map->node_count);
	do {
		measuring.outdated = false;
		session_ask_each(
			session, "encryption.status", session->invocation->timeout_ms, take_measurement, &measuring);
	} while (measuring.outdated && wait_for(&wait, "the nodes to measure their encryption"));
	wait_end(&wait);
}

/* --- signed rules --------------------------------------------------------------------------------------------- */

static void check_agreement(struct session *session, json_t *items)
{
	const struct cluster_map *map = session->map;
	struct node_rules *nodes = signing_ask_nodes(session);

	for (uint32_t i = 0; i < map->node_count; i++) {
		if (!signing_node_counts(map, i) || (nodes[i].answered && nodes[i].agreement == RULES_AGREE))
			continue;
		production_add(items, "signed_rules",
			json_sprintf("node %s has not confirmed the signed rules", map->nodes[i].place.text),
			json_string(nodes[i].detail[0] != '\0' ? nodes[i].detail : "it has verified other rules"),
			"run `domctl rules status` (docs/operations/signed-rules.md)");
	}
	free(nodes);
}

static void check_signature(struct session *session, uint64_t now_us, json_t *items)
{
	struct rules_verdict verdict = { .reason = "the signature is not valid" };
	struct signer_identity signer;
	char name[NAME_SIZE];

	if (!signing_verify_map(session, &verdict) || !rules_signer(session->map, signature_check, &signer)) {
		production_add(items, "signed_rules", json_string("the signature of the rules cannot be verified"),
			json_string(verdict.reason),
			"check that cas.pem has the admin CA that signed last, then run `domctl rules status`");
		return;
	}
	(void)snprintf(name, sizeof(name), "the certificate with which %s signed the rules", signer.name);
	production_check_expiry(
		items, name, signer.expires_s, now_us, "run `domctl rules sign` with a newer admin certificate");
	check_agreement(session, items);
}

/* --- certificates in --certs ---------------------------------------------------------------------------------- */

static void add_unreadable(json_t *items, const char *path, const char *why)
{
	production_add(items, "certificate", json_sprintf("the certificates in %s could not be checked", path),
		json_string(why), "check them with `domctl cert verify`");
}

static void check_leaves(const char *dir, uint64_t now_us, json_t *items)
{
	struct pki_info *infos;
	char why[NAME_SIZE], name[NAME_SIZE];
	struct text text;
	size_t count = 0;

	text_init(&text, why, sizeof(why));
	if (pki_list(dir, &infos, &count, &text) != STATUS_OK)
		add_unreadable(items, dir, why);
	for (size_t i = 0; i < count; i++) {
		if (infos[i].kind != PKI_LEAF)
			continue;
		(void)snprintf(name, sizeof(name), "the certificate %s", infos[i].file);
		production_check_expiry(items, name, infos[i].not_after_s, now_us,
			"issue a new one with `domctl cert create-admin`, `create-operator` or `create-client`");
	}
	free(infos);
}

/* Covers the CAs that the map pins. The admin CA is in no node's own certificate chain. */
static void check_cas(const struct session *session, uint64_t now_us, json_t *items)
{
	char path[PKI_PATH_MAX], name[NAME_SIZE];
	X509 *ca;

	(void)snprintf(path, sizeof(path), "%s/cas.pem", session->invocation->certs);
	BIO *file = pem_open(path);

	if (file == NULL)
		add_unreadable(items, path, "the file cannot be read");
	while (file != NULL && (ca = PEM_read_bio_X509(file, NULL, NULL, NULL)) != NULL) {
		uint8_t key[SHA256_SIZE];
		struct tm end;

		if (certificate_spki_sha256(ca, key) != STATUS_OK || !ASN1_TIME_to_tm(X509_get0_notAfter(ca), &end)) {
			add_unreadable(items, path, "one of them is malformed");
		} else if (crl_ca_name(session->map, key) != NULL) {
			(void)snprintf(name, sizeof(name), "the CA of %s", crl_ca_name(session->map, key));
			production_check_expiry(items, name, timegm(&end), now_us,
				"replace it with `domctl cert rotate-ca` (docs/operations/certificates.md)");
		}
		X509_free(ca);
	}
	BIO_free(file);
}

/* --- backup targets ------------------------------------------------------------------------------------------- */

/* Whether the list has the backup with this number from this cluster, with every change up to it for the policy. */
static bool is_listed(const struct cluster_map *map, const json_t *backups, uint64_t number, const char *policy)
{
	const uint8_t *cluster = map->cluster;
	char id[32];

	(void)snprintf(
		id, sizeof(id), "%02x%02x%02x%02x-%" PRIu64, cluster[0], cluster[1], cluster[2], cluster[3], number);
	for (size_t i = 0; i < json_array_size(backups); i++) {
		const json_t *backup = json_array_get(backups, i), *policies = json_object_get(backup, "policies");

		if (strcmp(field_text(backup, "id"), id) != 0 || strcmp(field_text(backup, "state"), "complete") != 0)
			continue;
		for (size_t j = 0; j < json_array_size(policies); j++)
			if (strcmp(field_text(json_array_get(policies, j), "policy"), policy) == 0)
				return true;
	}
	return false;
}

static void check_target(struct session *session, const struct availability *availability,
	struct stranded_listings *stranded, const struct backup_target *target, json_t *items)
{
	const struct cluster_map *map = session->map;
	json_t *backups = json_array();
	struct task_call call;

	if (!inventory_try_target(session, availability, stranded, target, backups, &call))
		production_add(items, "backup", json_sprintf("backup target %s cannot be read", target->name),
			json_string(call.error),
			"check its URL, credentials and network path, then run `domctl backup list`");
	for (uint32_t i = 0; call.status == STATUS_OK && i < map->policy_count; i++) {
		const struct policy *policy = &map->policies[i];
		const struct backup_stream *latest = backup_summary_of(map, policy).latest;

		if (latest == NULL || latest->target != target->id ||
			is_listed(map, backups, latest->last, policy->name))
			continue;
		production_add(items, "backup",
			json_sprintf("the last backup of policy %s is missing or incomplete", policy->name),
			json_sprintf("target %s does not have all of backup %" PRIu64, target->name, latest->last),
			"run `domctl backup verify`, then `domctl backup create --full --wait`");
	}
	json_decref(backups);
}

static bool is_writable(const struct session *session, const struct backup_target *target)
{
	(void)session;
	return !target->read_only;
}

void production_probe(struct session *session, const struct statuses *statuses, uint64_t now_us, json_t *items)
{
	const struct backup_state *backup = &session->map->backup;
	struct availability availability;
	struct stranded_listings stranded;

	if (signed_rules_required(&session->map->signed_rules))
		check_signature(session, now_us, items);
	check_leaves(session->invocation->certs, now_us, items);
	check_cas(session, now_us, items);
	availability_from_statuses(session, statuses, &availability);
	inventory_list_stranded(session, &availability, is_writable, &stranded);
	for (uint32_t i = 0; i < backup->target_count; i++)
		if (is_writable(session, &backup->targets[i]))
			check_target(session, &availability, &stranded, &backup->targets[i], items);
}
