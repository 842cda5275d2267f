/* server/http/http_internal.h: what the files of this folder share: auth.c (who may), http.c (routing), pages.c (the
 * cluster as JSON), watch.c (the same as it changes), kv.c (keys), changes.c (who follows them), health.c, files.c (the
 * console), visit.c (connections). */
#ifndef DOMICILE_SERVER_HTTP_HTTP_INTERNAL_H
#define DOMICILE_SERVER_HTTP_HTTP_INTERNAL_H

#include "base/list.h"
#include "client/view/change.h"
#include "server/http/auth.h"
#include "server/http/http.h"
#include "server/http/visit.h"

#define HTTP_DENIED_CODE "DOM-G001"
#define HTTP_DENIED_FIX	 "ask a cluster administrator to run `domctl access grant`"

struct pages;
struct security;
struct watch;
struct http {
	struct event_base *base;
	struct visits *visits;
	struct pages *pages;
	struct watch *watch;
	struct backup_periods *periods;		   /* NULL until the first request. */
	struct security *security;		   /* NULL until its first request. */
	char token[HTTP_TOKEN_MAX + 1], host[256]; /* "": none */
	struct place place;
	bool local;
	dom_client *client;
	uint32_t followers; /* of keys */
	uint32_t streams;   /* Uploads and downloads of kv_stream.h. */
	uint32_t searches;  /* Of access logs. */
	size_t offloaded;   /* Bytes of transactions and their results that are with sources.offload. */
	struct list feed_readers;
	struct http_sources sources;
	struct front_access access;
	struct http_answers answers;
};

/* http.c: every answer goes through one of these. */
void http_answer(struct http *http, struct visit *visit, unsigned status, const char *type, struct buffer *body);
/* Takes the JSON over. */
void http_answer_json(struct http *http, struct visit *visit, unsigned status, json_t *json);
/* As an item of Error: a stable code, what is wrong, why, what to do. */
void http_refuse(struct http *http, struct visit *visit, unsigned status, const char *code, const char *what,
	const char *why, const char *cure);
json_t *http_error(const char *code, const char *what, const char *why, const char *cure); /* The same, not sent. */
struct buffer *http_json(json_t *json); /* takes it over; NULL: no memory */

/* health.c */
void health_live(struct http *http, struct visit *visit, const struct http_request *request);
void health_ready(struct http *http, struct visit *visit, const struct http_request *request);

/* pages.c */
struct pages *pages_new(struct http *http); /* NULL: no memory */
void pages_free(struct pages *pages);
void pages_show(struct http *http, struct visit *visit, const struct http_request *request);
void pages_explain(struct http *http, struct visit *visit, const struct http_request *request);
void pages_feeds(struct http *http, struct visit *visit, const struct http_request *request);
void pages_told(struct pages *pages); /* who waited for the nodes' answers is answered */

/* backup_periods.c */
void backup_periods_serve(struct http *http, struct visit *visit, const struct http_request *request);
void backup_periods_free(struct backup_periods *periods); /* Accepts NULL. */

/* watch.c */
struct watch *watch_new(struct http *http); /* NULL: no memory */
void watch_free(struct watch *watch);
void watch_told(struct watch *watch); /* the nodes have answered */
void watch_begin(struct http *http, struct visit *visit, const struct http_request *request);

/* changes.c */
struct view_change changes_row(const dom_call *call, size_t row); /* Borrows from the call. */
void changes_begin(struct http *http, struct visit *visit, const struct http_request *request);

/* kv.c */
/* Why a key was rejected, given the size at which http_decode() stopped. */
const char *kv_key_error(struct bytes encoded, size_t decoded_size);
bool kv_read_level(struct bytes field, dom_options *options); /* Of Dom-Read. False: it is malformed. */
/* Copies a header field into `out`, cut short if need be. NULL: the request has none. */
const char *kv_field_text(const struct http_request *request, const char *name, char *out, size_t capacity);
struct home_fields {
	char home[POLICY_NAME_MAX + 1], required[POLICY_NAME_MAX + 1]; /* A name that is cut short is still too long. */
};
/* Sets a write's options from Dom-Home and Dom-Require-Home. They borrow from `fields`. */
void kv_read_home(const struct http_request *request, struct home_fields *fields, dom_options *options);
void kv_serve(struct http *http, struct visit *visit, const struct http_request *request);
/* Sets the response's fields for the version and the node that answered. */
void kv_describe_result(struct visit *visit, const dom_call *call, bool write);
/* Whether the place in the client's certificate may still read the key. Sends nothing. */
bool kv_place_may_read(struct http *http, struct visit *visit, struct bytes key);
/* As the call ended, which was not well: the rule, where it was one. */
void kv_refuse(struct http *http, struct visit *visit, const dom_call *call, struct bytes key, bool write);
/* The same for a call that reads all keys with a prefix, in the policy `home` unless that is "". */
void kv_refuse_prefix(
	struct http *http, struct visit *visit, const dom_call *call, struct bytes prefix, const char *home);
/* What the place in the visitor's certificate may not read of the keys with this prefix, in `judgement`.
 * NULL: nothing, or it has shown none. */
struct judgement;
const struct judgement *kv_prefix_barred(
	struct http *http, struct visit *visit, struct bytes prefix, const char *home, struct judgement *judgement);
/* Counts a residency refusal: that of `call` (may be NULL) if it was refused, else a read that the place in the
 * client's certificate does not allow. */
void kv_count_refusal(struct http *http, const dom_call *call);
void kv_refuse_by_rule(struct http *http, struct visit *visit, const struct judgement *judgement);

/* counters.c */
#define HTTP_ADD_PATH "/v1/add/"
void counters_serve(struct http *http, struct visit *visit, const struct http_request *request);
json_t *counters_out_of_bounds(const dom_call *call); /* The error for DOM_OUT_OF_BOUNDS, not sent. */
/* listing.c */
void listing_serve(struct http *http, struct visit *visit, const struct http_request *request);

/* subjects.c */
void subjects_serve(struct http *http, struct visit *visit, const struct http_request *request);

/* aliases.c */
#define HTTP_ALIASES_PATH    "/v1/aliases/"
#define HTTP_ALIAS_LIST_PATH "/v1/subject-aliases/"
void aliases_serve(struct http *http, struct visit *visit, const struct http_request *request);
json_t *aliases_listed(const dom_call *list, struct bytes subject); /* The rows of dom_alias_list() as items. */
void aliases_refuse_taken(struct http *http, struct visit *visit, struct bytes alias);

/* holds.c */
#define HTTP_HOLDS_PATH "/v1/subject-holds/"
void holds_serve(struct http *http, struct visit *visit, const struct http_request *request);

/* subject_access.c */
#define HTTP_SUBJECT_ACCESS_PATH "/v1/subject-access/"
void subject_access_serve(struct http *http, struct visit *visit, const struct http_request *request);

/* receipt.c */
enum { HTTP_RECEIPT_MAX = 1 << 20 }; /* Bytes. */
void receipt_serve(struct http *http, struct visit *visit, const struct http_request *request);

/* security.c */
void security_serve(struct http *http, struct visit *visit, const struct http_request *request);
void security_free(struct security *security); /* After all connections are closed. NULL is fine. */

/* feeds.c */
void feeds_serve(struct http *http, struct visit *visit, const struct http_request *request);
void feeds_close(struct http *http); /* After all connections are closed. */

/* txn.c */
void txn_serve(struct http *http, struct visit *visit, const struct http_request *request);

/* files.c */
void files_show(struct http *http, struct visit *visit, const struct http_request *request);

#endif
