/* tools/chain.c: see tools/chain.h. */
#include "tools/audit/chain.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/clock.h"
#include "policy/map/removed_regions.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "wire/certificate.h"
#include "wire/pem.h"

enum { WHY_SIZE = 192 };

/* --- authorities ------------------------------------------------------------------------------------- */

/* Reads up to `limit` certificates. Returns the cause to report if there are none. */
static const char *trusted_read(const char *path, unsigned limit, struct trusted *trusted)
{
	BIO *file = pem_open(path);
	const char *problem = file == NULL ? strerror(errno) : "no PEM certificate found";
	X509 *ca;

	memset(trusted, 0, sizeof(*trusted));
	while (file != NULL && trusted->count < limit && (ca = PEM_read_bio_X509(file, NULL, NULL, NULL)) != NULL)
		trusted->at[trusted->count++].certificate = ca;
	BIO_free(file);
	return problem;
}

int trusted_load(const struct invocation *invocation, const char *path, struct trusted *trusted)
{
	const char *problem = trusted_read(path, TRUSTED_FILE_MAX + 1, trusted);

	if (trusted->count > TRUSTED_FILE_MAX) {
		trusted_free(trusted);
		return fail(invocation, "DOM-D003", "there are too many CA certificates",
			"remove those that the audited nodes never used", "%s has more than %d", path,
			TRUSTED_FILE_MAX);
	}
	if (trusted->count > 0)
		return EXIT_OK;
	return fail(invocation, "DOM-D003", "cannot read the CA certificates", "pass --cas a file of PEM certificates",
		"%s: %s", path, problem);
}

static void trusted_add(struct trusted *trusted, const uint8_t *der, uint32_t size, uint64_t until_epoch)
{
	X509 *ca = trusted->count == TRUSTED_MAX || size == 0 ? NULL : d2i_X509(NULL, &der, (long)size);

	if (ca != NULL)
		trusted->at[trusted->count++] = (struct trusted_authority){ ca, until_epoch, false };
}

static void trusted_add_map(const struct cluster_map *map, struct trusted *trusted)
{
	for (uint32_t i = 0; i < map->region_count; i++) {
		const struct map_region *region = &map->regions[i];
		const struct map_authority *successor = &region->successor.authority;

		trusted_add(trusted, region->ca_der, region->ca_size, 0);
		trusted_add(trusted, successor->ca_der, successor->ca_size, 0);
	}
	for (uint32_t i = 0; i < map->retired_count; i++)
		trusted_add(trusted, map->retired[i].authority.ca_der, map->retired[i].authority.ca_size,
			map->retired[i].until_epoch);
}

static bool has_key(const struct trusted_authority *authority, const uint8_t key[SHA256_SIZE])
{
	uint8_t own[SHA256_SIZE];

	return certificate_spki_sha256(authority->certificate, own) == STATUS_OK && memcmp(own, key, SHA256_SIZE) == 0;
}

static bool trusted_has_key(const struct trusted *trusted, const uint8_t key[SHA256_SIZE])
{
	for (unsigned i = 0; i < trusted->count; i++)
		if (has_key(&trusted->at[i], key))
			return true;
	return false;
}

/* cas.pem keeps replaced CAs, even stolen ones. The map's entry for such a key stays the only one, since it has the
 * epoch from which the CA no longer counts. */
static void trusted_take_fallbacks(struct trusted *from, struct trusted *trusted)
{
	for (unsigned i = 0; i < from->count; i++) {
		X509 *ca = from->at[i].certificate;
		uint8_t key[SHA256_SIZE];

		assert(trusted->count < TRUSTED_MAX);
		if (certificate_spki_sha256(ca, key) == STATUS_OK && !trusted_has_key(trusted, key))
			trusted->at[trusted->count++] = (struct trusted_authority){ ca, .is_fallback = true };
		else
			X509_free(ca);
	}
	from->count = 0;
}

int trusted_load_with_map(
	const struct invocation *invocation, const char *cas, const struct cluster_map *map, struct trusted *trusted)
{
	struct trusted fallbacks = { 0 };
	char path[PATH_MAX];

	assert(trusted->count == 0 && invocation->certs != NULL);
	const int code = cas != NULL ? trusted_load(invocation, cas, trusted) : EXIT_OK;

	snprintf(path, sizeof(path), "%s/cas.pem", invocation->certs);
	if (cas == NULL) /* Most audits need none of these, so a problem with the file must not stop them. */
		(void)trusted_read(path, TRUSTED_FILE_MAX, &fallbacks);
	trusted_add_map(map, trusted);
	trusted_take_fallbacks(&fallbacks, trusted);
	return code;
}

void trusted_drop_epochs(struct trusted *trusted)
{
	for (struct trusted_authority *at = trusted->at; at < trusted->at + trusted->count; at++) {
		at->is_fallback |= at->until_epoch != 0;
		at->until_epoch = 0;
	}
}

void trusted_free(struct trusted *trusted)
{
	for (unsigned i = 0; i < trusted->count; i++)
		X509_free(trusted->at[i].certificate);
	trusted->count = 0;
}

enum certificate_trust { CERTIFICATE_TRUSTED, CERTIFICATE_CA_FALLBACK, CERTIFICATE_CA_UNKNOWN, CERTIFICATE_REJECTED };

/* A trusted certificate is that of the chain's node, and is signed with the key that the record names: that of a
 * trusted CA of the node's region, which was pinned at the record's epoch. */
static enum certificate_trust check_certificate(const struct chain *chain, const struct trusted *trusted,
	X509 *certificate, const struct ledger_record *record, const char **why)
{
	const struct place *place = &chain->place;
	bool ca_is_known = trusted_has_key(trusted, record->digest);
	struct certificate_name name;
	struct place region;

	*why = "the ledger's place is not a valid node place";
	if (place_depth(place) < 3)
		return CERTIFICATE_REJECTED;
	region = place_prefix(place, place_depth(place) - 2);
	if (certificate_name_of(certificate, &name, why) != STATUS_OK)
		return CERTIFICATE_REJECTED;
	if (name.role != CERTIFICATE_NODE || strcmp(name.place, place->text) != 0) {
		*why = "it does not belong to this node";
		return CERTIFICATE_REJECTED;
	}
	*why = "it is not signed by a trusted CA of its region";
	for (unsigned i = 0; i < trusted->count; i++) {
		const struct trusted_authority *authority = &trusted->at[i];
		EVP_PKEY *key = X509_get0_pubkey(authority->certificate);
		const char *unbound;

		if (key == NULL || X509_verify(certificate, key) != 1 ||
			certificate_check_region_ca(authority->certificate, region.text, name.cluster, &unbound) !=
				STATUS_OK)
			continue;
		ca_is_known = true;
		if (!has_key(authority, record->digest))
			*why = "its issuer differs from the CA recorded in the ledger";
		else if (authority->until_epoch != 0 && record->map_epoch >= authority->until_epoch)
			*why = "its CA had already been replaced";
		else if (!authority->is_fallback)
			return CERTIFICATE_TRUSTED;
		else
			return chain->origin == CHAIN_OF_FORMER_NODE ? CERTIFICATE_CA_FALLBACK : CERTIFICATE_CA_UNKNOWN;
	}
	return chain->origin != CHAIN_OFFLINE && !ca_is_known ? CERTIFICATE_CA_UNKNOWN : CERTIFICATE_REJECTED;
}

/* --- files ------------------------------------------------------------------------------------------- */

void chain_init(struct chain *chain)
{
	memset(chain, 0, sizeof(*chain));
	chain->findings = json_array();
	if (chain->findings == NULL)
		abort();
}

void chain_free(struct chain *chain)
{
	for (uint32_t i = 0; i < chain->file_count; i++)
		free(chain->files[i].bytes);
	for (uint32_t i = 0; i < chain->certificate_count; i++)
		X509_free(chain->certificates[i].certificate);
	free(chain->files);
	free(chain->positions);
	free(chain->audit);
	json_decref(chain->findings);
	memset(chain, 0, sizeof(*chain));
}

bool chain_add(struct chain *chain, uint8_t *bytes, size_t size, const char *name)
{
	struct ledger_segment segment;
	uint64_t first = 0;

	if (!ARRAY_MAKE_ROOM(chain->files, chain->file_count)) {
		free(bytes);
		return false;
	}
	if (ledger_segment_decode(bytes_of(bytes, size), &segment) == STATUS_OK) {
		first = segment.before.sequence + 1;
		if (chain->incarnation == 0) {
			chain->incarnation = segment.incarnation;
			chain->place = segment.place;
		}
	}
	chain->files[chain->file_count++] = (struct chain_file){ bytes, size, first, name };
	return true;
}

int chain_load(const struct invocation *invocation, const char *path, struct chain *chain)
{
	FILE *file = fopen(path, "re");
	uint8_t *bytes = malloc(LEDGER_FILE_MAX + 1);
	size_t size = file == NULL || bytes == NULL ? 0 : fread(bytes, 1, LEDGER_FILE_MAX + 1, file);
	bool read = file != NULL && bytes != NULL && !ferror(file);
	const char *problem = read ? "too large to be a ledger file" : strerror(errno);

	if (file != NULL)
		fclose(file);
	if (!read || size > LEDGER_FILE_MAX) {
		free(bytes);
		return fail(invocation, "DOM-D003", "cannot read a ledger file",
			"pass the ledger files of one or more nodes: DATA/ledger/*.led", "%s: %s", path, problem);
	}
	if (!chain_add(chain, bytes, size, path))
		abort();
	return EXIT_OK;
}

static bool fetch_part(struct session *session, uint64_t node, uint64_t sequence, uint64_t offset, uint8_t *out,
	uint64_t *size, uint64_t *next, size_t *got, char why[WHY_SIZE])
{
	uint8_t body[16];
	struct packer packer;
	struct unpacker unpacker;
	dom_call *call;
	bool good = false;

	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, sequence);
	pack_u64(&packer, offset);
	call = client_admin(
		session->client, node, "ledger.read", pack_result(&packer), session->invocation->timeout_ms);
	if (call == NULL)
		abort();
	if (dom_call_wait(call) != DOM_OK) {
		snprintf(why, WHY_SIZE, "%s", dom_call_message(call));
	} else {
		dom_bytes answer = dom_call_value(call, 0);
		struct bytes part;

		unpack_init(&unpacker, bytes_of(answer.data, answer.size));
		(void)unpack_u64(&unpacker);
		*next = unpack_u64(&unpacker);
		*size = unpack_u64(&unpacker);
		part = unpack_bytes(&unpacker, LEDGER_FILE_MAX);
		good = unpack_end(&unpacker) && *size <= LEDGER_FILE_MAX && *size >= offset &&
		       part.size <= *size - offset;
		if (good && part.size > 0)
			memcpy(out + offset, part.data, part.size);
		*got = part.size;
		if (!good)
			snprintf(why, WHY_SIZE, "the node sent a malformed reply");
	}
	dom_call_free(call);
	return good;
}

bool chain_fetch(struct session *session, uint64_t node, const char *name, struct chain *chain, char why[WHY_SIZE])
{
	uint64_t sequence = 1, next = 0;

	chain->read_us = clock_wall_us();
	for (; sequence != 0; sequence = next) {
		uint8_t *bytes = malloc(LEDGER_FILE_MAX);
		uint64_t offset = 0, size = 1;
		size_t got = 1;

		if (bytes == NULL)
			abort();
		for (; offset < size && got > 0; offset += got) {
			if (!fetch_part(session, node, sequence, offset, bytes, &size, &next, &got, why)) {
				free(bytes);
				return false;
			}
		}
		if (!chain_add(chain, bytes, (size_t)offset, name))
			abort();
		if (next != 0 && next <= sequence) {
			snprintf(why, WHY_SIZE, "the node returned ledger files out of order");
			return false;
		}
	}
	return true;
}

/* --- judging ----------------------------------------------------------------------------------------- */

static json_t *add_finding(struct chain *chain, uint64_t sequence, const char *kind, const char *what)
{
	json_t *finding = json_object();

	set(finding, "sequence", sequence == 0 ? json_null() : json_integer((json_int_t)sequence));
	set(finding, "finding", json_string(kind));
	set(finding, "what", json_string(what));
	json_array_append_new(chain->findings, finding);
	return finding;
}

void chain_find(struct chain *chain, uint64_t sequence, const char *kind, const char *what)
{
	add_finding(chain, sequence, kind, what);
	chain->broken = true;
}

static void on_audit(void *arg, const struct audit_finding *finding)
{
	const struct ledger_record *record = finding->record;
	json_t *item = add_finding(arg, record->sequence, audit_kind_name(finding->kind), finding->what);

	if (record->shard != 0) {
		set(item, "shard", json_id(record->shard));
		set(item, "replica", json_id(record->replica));
	}
	if (finding->kind == AUDIT_LATE) {
		set(item, "from", json_time_us(finding->late_since_us));
		set(item, "until", json_null());
	}
}

/* The record says that the replica's overdue data is gone. */
static void end_late_findings(const struct chain *chain, const struct ledger_record *record)
{
	for (size_t i = 0; i < json_array_size(chain->findings); i++) {
		json_t *finding = json_array_get(chain->findings, i);

		if (json_is_null(json_object_get(finding, "until")) && field_u64(finding, "replica") == record->replica)
			set(finding, "until", json_time_us(record->time_us));
	}
}

void chain_print_findings(FILE *out, const char *place, json_t *findings)
{
	static const struct column columns[] = { { .title = "RECORD", .field = "sequence", .right = true },
		{ .title = "FINDING", .field = "finding" }, { .title = "SHARD", .field = "shard", .right = true },
		{ .title = "FROM", .field = "from" }, { .title = "UNTIL", .field = "until" },
		{ .title = "WHAT", .field = "what" }, { 0 } };

	if (json_array_size(findings) == 0)
		return;
	fprintf(out, "\n%s\n", place);
	output_table(out, findings, columns, false);
}

static const struct chain_certificate *last_certificate(const struct chain *chain)
{
	return chain->certificate_count > 0 ? &chain->certificates[chain->certificate_count - 1] : NULL;
}

static void take_certificate(struct chain *chain, const struct ledger_record *record, const struct trusted *trusted)
{
	const unsigned char *at = record->body.data;
	X509 *certificate = d2i_X509(NULL, &at, (long)record->body.size);
	const char *why = "it is not a valid X.509 certificate";
	const bool decodes = certificate != NULL && at == (const unsigned char *)record->body.data + record->body.size;
	const enum certificate_trust trust =
		decodes ? check_certificate(chain, trusted, certificate, record, &why) : CERTIFICATE_REJECTED;
	const struct chain_certificate *last = last_certificate(chain);

	if (trust == CERTIFICATE_CA_UNKNOWN &&
		(last == NULL || !last->has_unknown_ca || memcmp(last->issuer, record->digest, SHA256_SIZE) != 0))
		chain->unknown_ca_at = record->sequence;
	if (trust == CERTIFICATE_CA_FALLBACK)
		chain->fallback_at = record->sequence;
	if (trust == CERTIFICATE_REJECTED) {
		char what[256];

		snprintf(what, sizeof(what), "the recorded certificate is not trusted: %s", why);
		chain_find(chain, record->sequence, "certificate", what);
		X509_free(certificate);
		return;
	}
	if (chain->certificate_count == CERTIFICATES_MAX) {
		X509_free(chain->certificates[0].certificate);
		memmove(chain->certificates, chain->certificates + 1,
			(CERTIFICATES_MAX - 1) * sizeof(*chain->certificates));
		chain->certificate_count--;
	}
	struct chain_certificate *taken = &chain->certificates[chain->certificate_count++];
	*taken = (struct chain_certificate){ .certificate = certificate,
		.since = record->sequence,
		.out = audit_pins(chain->audit, record->digest) ? 0 : record->sequence,
		.has_unknown_ca = trust == CERTIFICATE_CA_UNKNOWN,
		.has_fallback_ca = trust == CERTIFICATE_CA_FALLBACK };
	memcpy(taken->issuer, record->digest, SHA256_SIZE);
}

/* A region's record says whose signatures count from there on. */
static void judge_certificates(struct chain *chain, uint64_t sequence)
{
	for (uint32_t i = 0; i < chain->certificate_count; i++) {
		struct chain_certificate *certificate = &chain->certificates[i];

		if (audit_pins(chain->audit, certificate->issuer))
			certificate->out = 0;
		else if (certificate->out == 0)
			certificate->out = sequence;
	}
}

void chain_begin(struct chain *chain, uint64_t incarnation, const struct place *place)
{
	void *memory = malloc(audit_size());

	if (memory == NULL)
		abort();
	chain->incarnation = incarnation;
	chain->place = *place;
	chain->audit = audit_init(memory, &chain->place, on_audit, chain);
	chain->at = ledger_origin(incarnation, &chain->place);
}

static void grow_audit(struct chain *chain)
{
	const size_t size = audit_size_needed(chain->audit);

	if (size == 0)
		return;
	void *memory = realloc(chain->audit, size);

	if (memory == NULL)
		abort();
	chain->audit = audit_grown(memory);
}

void chain_take(struct chain *chain, const struct trusted *trusted, const struct ledger_record *record,
	const struct ledger_position *behind)
{
	assert(behind->sequence == chain->at.sequence + 1);
	if (!ARRAY_RESERVE(chain->positions, chain->position_capacity, 0, behind->sequence))
		abort();
	chain->positions[behind->sequence - 1] = *behind;
	chain->at = *behind;
	if (record == NULL)
		return;
	chain->last_us = record->time_us;
	if (record->kind == LEDGER_CERTIFICATE)
		take_certificate(chain, record, trusted);
	grow_audit(chain);
	audit_record(chain->audit, record);
	if (record->kind == LEDGER_ERASED || record->kind == LEDGER_PURGED)
		end_late_findings(chain, record);
	if (record->kind == LEDGER_REGION)
		judge_certificates(chain, record->sequence);
}

void chain_end(struct chain *chain)
{
	audit_end(chain->audit, chain->read_us);
}

struct judging {
	struct chain *chain;
	const struct trusted *trusted;
};

static bool judge_record(
	void *arg, const struct ledger_record *record, struct bytes encoded, const struct ledger_position *behind)
{
	const struct judging *judging = arg;

	(void)encoded;
	chain_take(judging->chain, judging->trusted, record, behind);
	return true;
}

static int by_first(const void *a, const void *b)
{
	uint64_t left = ((const struct chain_file *)a)->first, right = ((const struct chain_file *)b)->first;

	return left < right ? -1 : left > right;
}

/* False: what follows cannot be chained to what is before. */
static bool judge_file(struct chain *chain, uint32_t at, struct judging *judging)
{
	const struct chain_file *file = &chain->files[at];
	struct bytes bytes = bytes_of(file->bytes, file->size);
	struct ledger_segment segment;
	struct ledger_scan scan;
	char what[512];
	enum status status = ledger_segment_decode(bytes, &segment);

	if (status == STATUS_OK &&
		(segment.before.sequence != chain->at.sequence ||
			memcmp(segment.before.hash, chain->at.hash, SHA256_SIZE) != 0 ||
			segment.incarnation != chain->incarnation || !place_equal(&segment.place, &chain->place))) {
		snprintf(what, sizeof(what),
			"%s does not continue the hash chain: a file is missing or belongs to another node",
			file->name);
		chain_find(chain, chain->at.sequence + 1, "chain", what);
		return false;
	}
	if (ledger_segment_scan(bytes, at + 1 == chain->file_count, judge_record, judging, &scan) != STATUS_OK) {
		snprintf(what, sizeof(what), "%s, at byte %zu: %s", file->name, scan.damage_at, scan.damage);
		chain_find(chain, chain->at.sequence + 1, "damaged", what);
		return false;
	}
	/* A node drops a torn write when it starts, so only a copy of its files can have one. */
	chain->is_torn = scan.torn && chain->read_us == 0;
	if (scan.torn && !chain->is_torn) {
		snprintf(what, sizeof(what), "%s, from byte %zu: incomplete record", file->name, scan.end);
		chain_find(chain, chain->at.sequence + 1, "torn", what);
	}
	return true;
}

void chain_judge(struct chain *chain, const struct trusted *trusted)
{
	struct judging judging = { chain, trusted };

	chain_begin(chain, chain->incarnation, &chain->place);
	if (chain->file_count > 1)
		qsort(chain->files, chain->file_count, sizeof(*chain->files), by_first);
	for (uint32_t i = 0; i < chain->file_count; i++) {
		if (!judge_file(chain, i, &judging))
			return;
	}
	chain_end(chain);
}

/* NULL if the map has no head of the node. */
static const struct ledger_position *head_in_map(const struct cluster_map *map, uint64_t incarnation)
{
	const struct ledger_position *head = NULL;

	for (uint32_t i = 0; i < map->node_count; i++)
		if (map->nodes[i].incarnation == incarnation)
			head = &map->nodes[i].ledger.at;
	for (uint32_t i = 0; i < map->former_count; i++)
		if (map->formers[i].incarnation == incarnation)
			head = &map->formers[i].ledger.at;
	return head != NULL && head->sequence != 0 ? head : NULL;
}

/* Whether meta's head, which may be NULL, proves the ledger authentic up to this sequence. */
static bool head_covers(const struct chain *chain, const struct ledger_position *head, uint64_t sequence)
{
	return head != NULL && sequence <= head->sequence && head->sequence <= chain->at.sequence &&
	       memcmp(chain->positions[head->sequence - 1].hash, head->hash, SHA256_SIZE) == 0;
}

/* Tells a CA that the map has forgotten from a forger's. The map forgets the oldest retired CA once its table is full,
 * and below FEATURE_REMOVED_REGIONS all of a removed region's. It may show neither later, so meta's head decides
 * wherever it can. */
static bool may_be_forgotten(const struct chain *chain, const struct cluster_map *map)
{
	const struct ledger_position *head = head_in_map(map, chain->incarnation);

	assert(chain->unknown_ca_at != 0);
	if (chain->origin == CHAIN_OF_MEMBER && last_certificate(chain)->has_unknown_ca)
		return false; /* No member could connect with it. */
	if (head != NULL && chain->unknown_ca_at > head->sequence)
		return false;
	if (head != NULL && head->sequence <= chain->at.sequence)
		return head_covers(chain, head, chain->unknown_ca_at);
	return map->retired_count == MAP_RETIRED_MAX ||
	       (chain->origin == CHAIN_OF_FORMER_NODE && map_region_of(map, &chain->place) == NULL &&
		       !map_has_retired_ca_for(map, &chain->place));
}

static void reject_unknown_cas(struct chain *chain)
{
	uint32_t kept = 0;

	chain_find(chain, chain->unknown_ca_at, "certificate",
		"the recorded certificate is not trusted: it is not signed by a trusted CA of its region");
	chain->unknown_ca_at = 0;
	for (uint32_t i = 0; i < chain->certificate_count; i++) {
		if (chain->certificates[i].has_unknown_ca)
			X509_free(chain->certificates[i].certificate);
		else
			chain->certificates[kept++] = chain->certificates[i];
	}
	chain->certificate_count = kept;
}

/* cas.pem does not say whether a CA was replaced because it was stolen. What it signed beyond meta's head is therefore
 * unverified. It is no finding, since the CA may as well be the right one. */
static void doubt_fallback_cas(struct chain *chain)
{
	if (chain->unknown_ca_at < chain->fallback_at)
		chain->unknown_ca_at = chain->fallback_at;
	for (uint32_t i = 0; i < chain->certificate_count; i++)
		chain->certificates[i].has_unknown_ca |= chain->certificates[i].has_fallback_ca;
}

void chain_judge_in_cluster(
	struct chain *chain, const struct trusted *trusted, const struct cluster_map *map, bool node_is_gone)
{
	chain->origin = node_is_gone ? CHAIN_OF_FORMER_NODE : CHAIN_OF_MEMBER;
	chain_judge(chain, trusted);
	if (chain->unknown_ca_at != 0 && map != NULL && !may_be_forgotten(chain, map))
		reject_unknown_cas(chain);
	if (chain->fallback_at != 0 &&
		(map == NULL || !head_covers(chain, head_in_map(map, chain->incarnation), chain->fallback_at)))
		doubt_fallback_cas(chain);
}

void chain_judge_head(struct chain *chain, const struct kept_head *kept)
{
	const struct ledger_head *head = &kept->head;
	uint8_t cluster[16], bytes[LEDGER_HEAD_TEXT_MAX];
	uint64_t node = audit_node(chain->audit, cluster);
	struct bytes text = ledger_head_text(cluster, kept->node, chain->incarnation, head, bytes);

	if (head->at.sequence == 0)
		return;
	if (node != kept->node)
		chain_find(chain, 0, "head", "the head stored in meta belongs to another node");
	if (head->at.sequence > chain->at.sequence)
		chain_find(chain, chain->at.sequence + 1, "dropped",
			"the ledger ends before the head stored in meta: its last records are missing");
	else if (memcmp(chain->positions[head->at.sequence - 1].hash, head->at.hash, SHA256_SIZE) != 0)
		chain_find(chain, head->at.sequence, "head",
			"the ledger's hash differs from the head stored in meta: the ledger was rewritten");
	for (uint32_t i = chain->certificate_count; i > 0; i--) {
		const struct chain_certificate *by = &chain->certificates[i - 1];

		if ((by->out == 0 || head->at.sequence < by->out) &&
			certificate_signed(by->certificate, text, bytes_of(head->signature, head->signature_size)) ==
				STATUS_OK)
			return;
	}
	chain_find(chain, head->at.sequence, "signature",
		"the head stored in meta is not signed by a certificate that was valid at that point in the ledger");
}

struct records {
	const struct chain *chain;
	chain_record_fn *fn;
	void *arg;
};

static bool pass_record(
	void *arg, const struct ledger_record *record, struct bytes encoded, const struct ledger_position *behind)
{
	const struct records *records = arg;

	records->fn(records->arg, records->chain, record, encoded, behind);
	return true;
}

void chain_records(const struct chain *chain, chain_record_fn *fn, void *arg)
{
	struct records records = { chain, fn, arg };

	for (uint32_t i = 0; i < chain->file_count; i++) {
		const struct chain_file *file = &chain->files[i];
		struct ledger_scan scan;

		if (ledger_segment_scan(bytes_of(file->bytes, file->size), i + 1 == chain->file_count, pass_record,
			    &records, &scan) != STATUS_OK)
			return;
	}
}
