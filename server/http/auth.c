/* See server/http/auth.h. A caller is the principal of its certificate, of a token in the access table, or of the
 * node's own token (token:default). A token in the table replaces the node's token of the same name. A certificate with
 * the proxy role is never a caller itself: each of its requests names a person. */
#include "server/http/auth.h"

#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/text.h"
#include "server/http/http_internal.h"
#include "server/http/proxy.h"
#include "wire/tls.h"

#define TOKEN_KIND    "token:"
#define DEFAULT_TOKEN TOKEN_KIND "default"

enum { BASIC_PAIR_MAX = HTTP_TOKEN_MAX + 256 };

/* --- tokens ---------------------------------------------------------------------------------------------- */

/* Takes as long for a wrong token as for the right one. */
static bool token_equal(const struct http *http, struct bytes given)
{
	size_t size = strlen(http->token);
	const uint8_t *at = given.data;
	uint8_t different = given.size != size;

	for (size_t i = 0; i < size; i++)
		different |= (uint8_t)(http->token[i] ^ (i < given.size ? at[i] : 0));
	return size > 0 && different == 0;
}

/* Returns NAME:SECRET or SECRET from a Bearer or Basic credential; empty if there is none. */
static struct bytes presented_token(const struct http_request *request, char decoded[BASIC_PAIR_MAX])
{
	const struct bytes given = http_field(request, "Authorization");
	const char *text = given.data;
	size_t size = 0;

	if (http_has_prefix(given, "Bearer "))
		return bytes_of(text + 7, given.size - 7);
	if (!http_has_prefix(given, "Basic ") ||
		!base64_decode(decoded, BASIC_PAIR_MAX, bytes_of(text + 6, given.size - 6), &size) ||
		memchr(decoded, ':', size) == NULL)
		size = 0;
	return bytes_of(decoded, size);
}

/* NOT_FOUND if the table has no token for the visitor's principal. */
static enum status check_cluster_token(const struct http *http, struct visitor *visitor, struct bytes secret)
{
	struct credential credential;
	const enum status status = front_credential(&http->access, visitor->actor.principal, &credential);

	if (status != STATUS_OK)
		return status == STATUS_NOT_FOUND ? status : STATUS_DENIED;
	visitor->proof = PROOF_CLUSTER_TOKEN;
	visitor->token = credential.hash;
	return http->access.check_secret(http->access.arg, &credential.hash, secret);
}

/* As password_check(). On OK, the visitor names the token. */
static enum status check_token(const struct http *http, const struct http_request *request, struct visitor *visitor)
{
	char decoded[BASIC_PAIR_MAX];
	struct bytes secret = presented_token(request, decoded);
	const char *text = secret.data, *colon = secret.size > 0 ? memchr(text, ':', secret.size) : NULL;
	enum status status = STATUS_NOT_FOUND;

	if (colon != NULL) {
		const struct bytes name = bytes_of(text, (size_t)(colon - text));

		secret = bytes_of(colon + 1, secret.size - name.size - 1);
		/* The node's token is accepted with any Basic user name, even one that a cluster token has. */
		if (!token_equal(http, secret) && front_principal(TOKEN_KIND, name, visitor->actor.principal))
			status = check_cluster_token(http, visitor, secret);
		if (status == STATUS_NOT_FOUND && text != decoded)
			return STATUS_DENIED;
	}
	if (status != STATUS_NOT_FOUND)
		return status;
	memcpy(visitor->actor.principal, DEFAULT_TOKEN, sizeof(DEFAULT_TOKEN));
	status = check_cluster_token(http, visitor, secret);
	if (status != STATUS_NOT_FOUND)
		return status;
	visitor->proof = PROOF_NODE_TOKEN;
	return token_equal(http, secret) ? STATUS_OK : STATUS_DENIED;
}

static bool cluster_has_tokens(const struct http *http)
{
	const struct access_table *table = front_table(&http->access);

	/* Records are sorted by name, and no kind of principal sorts after "token:". */
	for (uint32_t i = table->principal_count; i > 0; i--) {
		const struct access_principal principal = access_table_principal(table, &table->entries[i - 1]);

		if (!bytes_starts_with(principal.name, bytes_text(TOKEN_KIND)))
			break;
		if (principal.credential.size > 0)
			return true;
	}
	return false;
}

/* --- browsers -------------------------------------------------------------------------------------------- */

/* The name without its port. */
static bool host_is(struct bytes host, const char *name)
{
	size_t size = strlen(name);
	const char *text = host.data;

	return size > 0 && bytes_starts_with(host, bytes_text(name)) && (host.size == size || text[size] == ':');
}

/* A browser sends the name that its page was got from. Who made that name point here, to read what only this machine
 * may see, is known by it: an address is nobody's to point, nor is localhost. */
static bool host_ours(const struct http *http, struct bytes host)
{
	const char *text = host.data;
	size_t digits = 0;

	while (digits < host.size && (text[digits] == '.' || (text[digits] >= '0' && text[digits] <= '9')))
		digits++;
	if (digits > 0 && (digits == host.size || text[digits] == ':'))
		return true;
	return bytes_starts_with(host, bytes_text("[")) || host_is(host, "localhost") || host_is(host, http->host);
}

/* A browser shows a certificate or a password by itself, whichever page makes it ask. It also says whose page that is,
 * in fields that no page can set; other programs send neither. */
static bool from_elsewhere(const struct http_request *request)
{
	struct bytes site = http_field(request, "Sec-Fetch-Site"), origin = http_field(request, "Origin");
	size_t scheme = strlen(bytes_starts_with(origin, bytes_text("https://")) ? "https://" : "http://");

	if (site.data != NULL)
		return !bytes_equal(site, bytes_text("same-origin")) && !bytes_equal(site, bytes_text("none"));
	if (origin.size <= scheme) /* as "null" is */
		return origin.data != NULL;
	return !bytes_equal(
		bytes_of((const char *)origin.data + scheme, origin.size - scheme), http_field(request, "Host"));
}

/* --- authentication -------------------------------------------------------------------------------------- */

/* Why this kind of certificate cannot use the route; NULL if it can. */
static const char *certificate_flaw(enum certificate_role role, enum route_rule rule)
{
	if (role == CERTIFICATE_ADMIN)
		return rule == ROUTE_DATA || rule == ROUTE_AUDIT
			       ? "an admin certificate has no place and cannot access keys"
			       : NULL;
	if (role == CERTIFICATE_CLIENT)
		return rule == ROUTE_VIEWER || rule == ROUTE_AUDIT ? "only an administrator can view the cluster"
								   : NULL;
	return "a node certificate cannot be used for this request";
}

static bool is_proxy(const struct http *http, const char *principal)
{
	const struct access_caller caller = access_caller_of(front_table(&http->access), bytes_text(principal));

	return (access_roles(&caller) & ACCESS_ROLE_PROXY) != 0;
}

static bool refuse_proxy_fields(struct http *http, struct visit *visit)
{
	http_refuse(http, visit, 403, "DOM-H003", "only a proxy may name a person",
		"the request has " PROXY_USER_FIELD " or " PROXY_GROUPS_FIELD
		", but no certificate with the proxy role",
		"remove these fields, or run `domctl access role client:NAME@REGION proxy` for the proxy's "
		"certificate");
	return false;
}

/* The visitor is a proxy, and becomes the person that the request names. */
static bool accept_person(struct http *http, struct visit *visit, const struct http_request *request)
{
	struct visitor *visitor = visit_visitor(visit);
	const struct dom_actor proxy = visitor->actor;
	const char *why;

	if (!front_enforces(&http->access)) {
		http_refuse(http, visit, 403, "DOM-H003", "single sign-on needs access control",
			"while it is off, everybody who can sign in would have all keys", "run `domctl access enable`");
		return false;
	}
	const unsigned status = proxy_read_person(front_table(&http->access), request, &proxy, &visitor->actor, &why);
	if (status != 0) {
		http_refuse(http, visit, status, status == 400 ? "DOM-H002" : "DOM-H003",
			"the proxy's request was rejected", why, "see docs/operations/single-sign-on.md");
		return false;
	}
	visitor->proof = PROOF_PROXY;
	return true;
}

static bool accept_certificate(
	struct http *http, struct visit *visit, const struct http_request *request, enum route_rule rule)
{
	struct visitor visitor = { .proof = PROOF_CERTIFICATE };
	const char *why;

	if (http->sources.identify(http->sources.arg, visit_tls(visit), &visitor, &why)) {
		visit_peer_host(visit, visitor.actor.origin, sizeof(visitor.actor.origin));
		*visit_visitor(visit) = visitor;
		if (is_proxy(http, visitor.actor.principal))
			return accept_person(http, visit, request);
		if (proxy_has_fields(request))
			return refuse_proxy_fields(http, visit);
		why = certificate_flaw(visitor.role, rule);
		if (why == NULL)
			return true;
	}
	http_refuse(http, visit, 403, "DOM-H003", "the certificate is not authorized for this request", why,
		rule == ROUTE_AUDIT ? "use a token with the auditor role instead of a certificate"
				    : "use a client certificate of this cluster for keys, and an admin certificate for "
				      "other routes");
	return false;
}

/* Until access control is enabled, a loopback listener shows the cluster to anybody on the machine. */
static bool accept_anonymous(
	struct http *http, struct visit *visit, const struct http_request *request, enum route_rule rule)
{
	const bool needs_proof =
		rule == ROUTE_DATA || rule == ROUTE_AUDIT || !http->local || front_enforces(&http->access);

	if (needs_proof && http->token[0] == '\0' && !cluster_has_tokens(http)) {
		http_refuse(http, visit, 403, "DOM-H003", "a certificate or token is required",
			"no certificate was presented, and this node has no http.token",
			"present a certificate of the cluster (requires http.tls), run `domctl access token add`, or "
			"configure http.token");
	} else if (needs_proof) {
		visit_field(visit, "WWW-Authenticate", "Basic realm=\"domicile\", charset=\"UTF-8\"");
		http_refuse(http, visit, 401, "DOM-H003", "the token is missing or wrong",
			"this route requires authentication",
			"send `Authorization: Bearer TOKEN` with the contents of the node's http.token file, or "
			"NAME:SECRET of a cluster token");
	} else if (!host_ours(http, http_field(request, "Host"))) {
		http_refuse(http, visit, 421, "DOM-H003", "unknown host name",
			"the Host field does not name this node, which may indicate DNS rebinding",
			"use an IP address or localhost, or send the token");
	} else {
		*visit_visitor(visit) = (struct visitor){ .proof = PROOF_LOOPBACK };
		return true;
	}
	return false;
}

static bool authenticate(
	struct http *http, struct visit *visit, const struct http_request *request, enum route_rule rule)
{
	struct visitor visitor = { 0 };

	if (from_elsewhere(request)) {
		http_refuse(http, visit, 403, "DOM-H003", "cross-site request refused",
			"Sec-Fetch-Site or Origin names another site",
			"use this node's console, or enter the URL directly");
		return false;
	}
	if (visit_tls(visit) != NULL && tls_peer_certificate(visit_tls(visit)) != NULL)
		return accept_certificate(http, visit, request, rule);
	if (proxy_has_fields(request))
		return refuse_proxy_fields(http, visit);
	const enum status status = check_token(http, request, &visitor);
	if (status == STATUS_DENIED)
		return accept_anonymous(http, visit, request, rule);
	if (status == STATUS_OK)
		*visit_visitor(visit) = visitor;
	else if (status == STATUS_BUSY)
		visit_defer(visit);
	else
		http_refuse(http, visit, 503, "DOM-Q004", "the node is busy", "it is out of memory", "try again");
	return status == STATUS_OK;
}

/* --- authorization --------------------------------------------------------------------------------------- */

static struct access_caller caller_of(const struct http *http, const struct visitor *visitor)
{
	return access_caller_of(front_table(&http->access), bytes_text(visitor->actor.principal));
}

static bool has_viewer_role(const struct http *http, const struct visitor *visitor)
{
	const struct access_caller caller = caller_of(http, visitor);

	return (access_roles(&caller) & (ACCESS_ROLE_ADMIN | ACCESS_ROLE_AUDITOR)) != 0;
}

bool auth_is_viewer(const struct http *http, const struct visitor *visitor)
{
	return !front_enforces(&http->access) || has_viewer_role(http, visitor);
}

/* While access control is off, a missing role is only recorded, for the preview of `domctl access enable`. The
 * access log always needs it, as it does on the native port. */
static bool allows_viewing(struct http *http, struct visit *visit, enum route_rule rule)
{
	const bool enforced = front_enforces(&http->access) || rule == ROUTE_AUDIT;
	const struct visitor *visitor = visit_visitor(visit);
	const struct front_refusal refusal = { .actor = &visitor->actor, .missing = ACCESS_NEEDS_ROLE };
	char why[PRINCIPAL_TEXT_MAX + 64];

	if (has_viewer_role(http, visitor) ||
		(!enforced && (visitor->proof == PROOF_LOOPBACK || front_table(&http->access)->changed_epoch == 0)))
		return true;
	front_refused(&http->access, &refusal);
	if (!enforced)
		return true;
	snprintf(why, sizeof(why), "%s needs the admin or auditor role", visitor->actor.principal);
	http_refuse(http, visit, 403, HTTP_DENIED_CODE, "access denied", why,
		"ask a cluster administrator to run `domctl access role`");
	return false;
}

static bool refuse_rights(struct http *http, struct visit *visit, uint8_t missing, struct bytes key, bool prefix)
{
	const struct front_refusal refusal = { .actor = &visit_visitor(visit)->actor,
		.key = key,
		.prefix = prefix,
		.write = visit_method(visit) == HTTP_PUT || visit_method(visit) == HTTP_DELETE,
		.missing = missing };
	char why[PRINCIPAL_TEXT_MAX + 96];
	struct text text;

	text_init(&text, why, sizeof(why));
	text_add(&text, refusal.actor->principal);
	text_add(&text, " has no ");
	access_flags_describe(access_right_names, missing, &text);
	text_add(&text, prefix ? " right on any key with this prefix" : " right on this key");
	front_refused(&http->access, &refusal);
	http_refuse(http, visit, 403, HTTP_DENIED_CODE, "access denied", why, HTTP_DENIED_FIX);
	return false;
}

bool auth_allows_key(struct http *http, struct visit *visit, uint8_t rights, struct bytes key)
{
	const struct access_caller caller = caller_of(http, visit_visitor(visit));
	const uint8_t missing =
		rights & (uint8_t) ~((rights & (ACCESS_HOME | ACCESS_HOLD)) != 0 ? front_subject_rights(&caller, key)
										 : access_rights(&caller, key));

	return !front_enforces(&http->access) || missing == 0 || refuse_rights(http, visit, missing, key, false);
}

bool auth_allows_describing(struct http *http, struct visit *visit, struct bytes key)
{
	const struct access_caller caller = caller_of(http, visit_visitor(visit));

	return front_subject_rights(&caller, key) != 0 || auth_allows_key(http, visit, ACCESS_READ, key);
}

bool auth_allows_reading_subject(struct http *http, struct visit *visit, struct bytes name)
{
	const struct access_caller caller = caller_of(http, visit_visitor(visit));

	return (front_subject_rights(&caller, name) & ACCESS_READ) != 0 ||
	       auth_allows_key(http, visit, ACCESS_READ, name);
}

bool auth_allows_prefix(struct http *http, struct visit *visit, struct bytes prefix)
{
	const struct access_caller caller = caller_of(http, visit_visitor(visit));

	return !front_enforces(&http->access) || access_any_under(&caller, ACCESS_READ, prefix) ||
	       refuse_rights(http, visit, ACCESS_READ, prefix, true);
}

bool auth_viewer_may_read(const struct http *http, const struct visitor *visitor, struct bytes prefix)
{
	const struct access_caller caller = caller_of(http, visitor);

	if (visitor->proof != PROOF_NODE_TOKEN && visitor->proof != PROOF_CLUSTER_TOKEN &&
		visitor->proof != PROOF_PROXY)
		return false;
	return !front_enforces(&http->access) || (access_rights(&caller, prefix) & ACCESS_READ) != 0;
}

static bool is_within_rate(struct http *http, struct visit *visit)
{
	const struct rate_request request = {
		.principal = visit_visitor(visit)->actor.principal, .port = RATE_PORT_HTTP, .cost = 1
	};
	const uint64_t wait_ns = front_admit(&http->access, &request);
	char why[PRINCIPAL_TEXT_MAX + 96], seconds[24];
	struct text text;

	if (wait_ns == 0)
		return true;
	text_init(&text, why, sizeof(why));
	rate_describe_refusal(request.principal, wait_ns, &text);
	snprintf(seconds, sizeof(seconds), "%llu", (unsigned long long)((wait_ns + 999999999) / 1000000000));
	visit_field(visit, "Retry-After", seconds);
	http_refuse(http, visit, 429, "DOM-G010", "too many requests; nothing was changed", why,
		"retry later, or ask a cluster administrator to run `domctl access limit`");
	return false;
}

bool auth_admit(struct http *http, struct visit *visit, const struct http_request *request, enum route_rule rule)
{
	struct visitor *visitor = visit_visitor(visit);

	if (rule == ROUTE_PUBLIC)
		return true;
	if (rule == ROUTE_NO_RULE) {
		http_refuse(http, visit, 403, HTTP_DENIED_CODE, "access denied", "this route has no access rule",
			"please report it");
		return false;
	}
	if (!authenticate(http, visit, request, rule))
		return false;
	if (!visitor->certified)
		visit_peer_host(visit, visitor->actor.origin, sizeof(visitor->actor.origin));
	visitor->viewing = rule == ROUTE_VIEWER || rule == ROUTE_AUDIT;
	if (visitor->viewing)
		return allows_viewing(http, visit, rule);
	return visitor->proof == PROOF_LOOPBACK || visitor->role == CERTIFICATE_ADMIN || is_within_rate(http, visit);
}

/* --- revocation ------------------------------------------------------------------------------------------ */

static bool token_is_current(const struct http *http, const struct visitor *visitor)
{
	struct credential credential;
	const enum status status = front_credential(&http->access, visitor->actor.principal, &credential);

	if (visitor->proof == PROOF_NODE_TOKEN)
		return status == STATUS_NOT_FOUND;
	return status == STATUS_OK && memcmp(&credential.hash, &visitor->token, sizeof(visitor->token)) == 0;
}

/* Revoked grants need no action here: the serving node ends a key watch, and every other request is checked anew. */
static bool may_stay(void *arg, struct visit *visit)
{
	struct http *http = arg;
	const struct visitor *visitor = visit_visitor(visit);
	struct visitor now = { 0 };
	const char *why;

	if (visitor->certified && !http->sources.identify(http->sources.arg, visit_tls(visit), &now, &why)) {
		log_warn("closing HTTP connection: certificate no longer accepted", LOG_S("place", visitor->place.text),
			LOG_S("why", why));
		return false;
	}
	if (visitor->proof == PROOF_PROXY && (!is_proxy(http, now.actor.principal) || !front_enforces(&http->access)))
		return false;
	if ((visitor->proof == PROOF_NODE_TOKEN || visitor->proof == PROOF_CLUSTER_TOKEN) &&
		!token_is_current(http, visitor))
		return false;
	return !visitor->viewing || auth_is_viewer(http, visitor);
}

void http_judge_anew(struct http *http)
{
	visits_sift(http->visits, may_stay, http);
}
