/* The names of principals, rights and roles. Pure.
 *
 *	client:NAME@REGION	a client certificate issued by that region's CA
 *	client:NAME		a client certificate of any region
 *	admin:NAME		an admin certificate
 *	redis:NAME		a user of the Redis port
 *	token:NAME		a bearer token of the HTTP port
 *	node			a node certificate that acts for nobody else
 *	user:NAME		a person whom a proxy has named; has no record of its own
 *	group:NAME@REGION	the people whom a proxy of that region names as members
 *	group:NAME		the same, through a proxy of any region
 *
 * The names of people and groups are percent-encoded. A request names a person together with the records of the
 * person's groups, as in "user:kim (audit,support@paris)", so that the serving node can check it. */
#ifndef DOMICILE_POLICY_ACCESS_PRINCIPAL_H
#define DOMICILE_POLICY_ACCESS_PRINCIPAL_H

#include "base/actor.h"
#include "base/text.h"

#define PRINCIPAL_NODE_NAME    "node"
#define PRINCIPAL_GROUP_PREFIX "group:"

enum principal_kind {
	PRINCIPAL_INVALID,
	PRINCIPAL_CLIENT,
	PRINCIPAL_ADMIN,
	PRINCIPAL_REDIS,
	PRINCIPAL_TOKEN,
	PRINCIPAL_USER,
	PRINCIPAL_GROUP,
	PRINCIPAL_NODE
};

enum access_right {
	ACCESS_READ = 1,
	ACCESS_WRITE = 2,
	ACCESS_HOME = 4,
	ACCESS_ERASE = 8,
	ACCESS_HOLD = 16,
	ACCESS_LIST = 32,	   /* The names of a subject's keys and aliases, which ACCESS_READ shows too. */
	ACCESS_RIGHTS_LEVEL_4 = 7, /* All that exist below feature level 5. */
	ACCESS_RIGHTS_ALL = 63,
};
enum access_role {
	ACCESS_ROLE_ADMIN = 1,
	ACCESS_ROLE_OPERATOR = 2,
	ACCESS_ROLE_AUDITOR = 4,
	ACCESS_ROLE_PROXY = 8, /* Level 5: this client certificate names people on the HTTP port. */
	ACCESS_ROLES_ALL = 15,
};
enum { ACCESS_RIGHT_COUNT = 6, ACCESS_ROLE_COUNT = 4 };
/* Names by bit position. Both lists end with NULL. */
extern const char *const access_right_names[ACCESS_RIGHT_COUNT + 1];
extern const char *const access_role_names[ACCESS_ROLE_COUNT + 1];

/* If the name is malformed, *why says how to write it. `why` may be NULL. */
enum principal_kind principal_kind_of(struct bytes name, const char **why);
/* The REGION of client:NAME@REGION or group:NAME@REGION; empty for every other principal. */
struct bytes principal_region(struct bytes name);
/* Writes the principal of the user or group with this name. False if it is empty or too long. */
bool principal_encode(enum principal_kind kind, struct bytes name, char principal[PRINCIPAL_TEXT_MAX]);
bool principal_is_person(struct bytes caller);
/* The principal of a request's caller, without a person's groups. */
struct bytes principal_without_groups(struct bytes caller);
/* A person's groups, separated by commas and each a tag or a name without its prefix; empty for other callers. */
struct bytes principal_groups(struct bytes caller);
/* Removes the text up to the first separator from `list`, and returns it without the separator. */
struct bytes principal_list_next(struct bytes *list, char separator);
/* Whether `record` names `caller`: it is the same, or the same without a region or groups. */
bool principal_matches(struct bytes record, struct bytes caller);
/* Completes a name typed by a user: without a kind it becomes `kind`, a client or an admin. False if it is malformed.
 */
bool principal_parse(const char *text, enum principal_kind kind, char name[PRINCIPAL_TEXT_MAX], const char **why);
/* Why this principal cannot have these roles, or (with `has_grants`) rights on keys; NULL if it can. */
const char *principal_flaw(struct bytes name, uint8_t roles, bool has_grants);

/* The bit of the right or role called `word`; 0 if there is none. */
uint8_t access_flag_of(const char *const names[], struct bytes word);
/* The bits of words separated by commas; 0 if one is unknown. */
uint8_t access_flags_parse(const char *const names[], const char *list);
void access_flags_describe(const char *const names[], uint8_t flags, struct text *text); /* "a,b" */

#endif
