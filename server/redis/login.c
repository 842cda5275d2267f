/* See server/redis/login.h. */
#include "server/redis/login.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/sha256.h"
#include "server/redis/answers.h"
#include "server/redis/redis_internal.h"

static_assert((int)CREDENTIAL_PREFIX_MAX == (int)REDIS_PREFIX_MAX, "a credential's prefix fits a database");
static_assert((int)PLACE_TEXT_MAX == (int)REDIS_PLACE_MAX, "a credential's place fits a user");

static const struct redis_user default_user = { .name = "default" };

void login_assign(const struct redis_user **holder, const struct redis_user *user)
{
	struct login *former = login_of(*holder);

	if (user != NULL)
		login_of(user)->references++;
	*holder = user;
	if (former != NULL && --former->references == 0) {
		list_remove(&former->link);
		free(former);
	}
}

static bool is_same_login(const struct login *a, const struct login *b)
{
	return strcmp(a->actor.origin, b->actor.origin) == 0 && strcmp(a->user.name, b->user.name) == 0 &&
	       a->revoked == b->revoked && a->in_cluster == b->in_cluster &&
	       credential_equal(&a->credential, &b->credential);
}

/* `credential` is NULL for a user that is not from the access table. */
static enum status log_in(struct caller *caller, const struct redis_user *user, const struct credential *credential)
{
	struct list *logins = &caller->redis->logins, *link = logins->next;
	const char *port = strrchr(caller->address, ':');
	struct login wanted = { .user = *user, .in_cluster = credential != NULL };

	if (credential != NULL)
		wanted.credential = *credential;
	snprintf(wanted.actor.principal, sizeof(wanted.actor.principal), REDIS_PRINCIPAL_KIND "%s", user->name);
	snprintf(wanted.actor.origin, sizeof(wanted.actor.origin), "%.*s",
		port != NULL ? (int)(port - caller->address) : 0, caller->address);
	while (link != logins && !is_same_login(LIST_ENTRY(link, struct login, link), &wanted))
		link = link->next;
	if (link == logins) {
		struct login *login = malloc(sizeof(*login));

		if (login == NULL)
			return STATUS_NO_MEMORY;
		*login = wanted;
		link = &login->link;
		list_init(link);
		list_push_back(logins, link);
	}
	login_assign(&caller->user, &LIST_ENTRY(link, struct login, link)->user);
	return STATUS_OK;
}

static enum status find_credential(const struct redis *redis, struct bytes name, struct credential *credential)
{
	char principal[PRINCIPAL_TEXT_MAX];

	if (name.size >= REDIS_USER_MAX || !front_principal(REDIS_PRINCIPAL_KIND, name, principal))
		return STATUS_NOT_FOUND;
	return front_credential(&redis->access, principal, credential);
}

bool login_is_optional(const struct redis *redis)
{
	struct credential credential;

	return redis->user_count == 0 && !redis->auth_required &&
	       find_credential(redis, bytes_text(default_user.name), &credential) == STATUS_NOT_FOUND;
}

void login_reset(struct caller *caller)
{
	login_assign(&caller->user, NULL);
	if (login_is_optional(caller->redis) && log_in(caller, &default_user, NULL) != STATUS_OK)
		caller->output.failed = true;
}

/* Takes the same time for every user and password. */
static const struct redis_user *find_file_user(const struct redis *redis, struct bytes name, struct bytes password)
{
	const struct redis_user *found = NULL;
	uint8_t digest[SHA256_SIZE];

	sha256_of(password, digest);
	for (uint32_t i = 0; i < redis->user_count; i++) {
		const struct redis_user *user = &redis->users[i];
		uint8_t different = 0;

		for (size_t at = 0; at < sizeof(digest); at++)
			different |= (uint8_t)(digest[at] ^ user->password_sha256[at]);
		if (bytes_equal(name, bytes_text(user->name)) && different == 0)
			found = user;
	}
	return found;
}

static enum status log_in_cluster_user(
	struct caller *caller, struct bytes name, struct bytes password, const struct credential *credential)
{
	const struct front_access *access = &caller->redis->access;
	const enum status status = access->check_secret(access->arg, &credential->hash, password);
	struct redis_user user = { 0 };

	if (status != STATUS_OK)
		return status;
	memcpy(user.name, name.data, name.size);
	memcpy(user.own.prefix, credential->prefix, strlen(credential->prefix) + 1);
	memcpy(user.place, credential->place, strlen(credential->place) + 1);
	return log_in(caller, &user, credential);
}

enum status login_attempt(struct caller *caller, struct bytes name, struct bytes password)
{
	struct credential credential;
	const enum status status = find_credential(caller->redis, name, &credential);

	if (status != STATUS_NOT_FOUND)
		return status == STATUS_OK ? log_in_cluster_user(caller, name, password, &credential) : STATUS_DENIED;
	const struct redis_user *user = find_file_user(caller->redis, name, password);
	if (bytes_equal(name, bytes_text(default_user.name)) && login_is_optional(caller->redis))
		user = &default_user; /* Like Redis, which accepts any password for a user without one. */
	return user != NULL ? log_in(caller, user, NULL) : STATUS_DENIED;
}

/* The position of the password in AUTH or HELLO; 0 if there is none. The last AUTH option of HELLO counts. */
static uint32_t password_position(const struct command *command, const struct bytes *arguments, uint32_t count)
{
	uint32_t position = 0;

	if (command->answer == answer_auth)
		return count <= 3 ? count - 1 : 0;
	for (uint32_t at = 2; command->answer == answer_hello && at + 2 < count; at += 2) {
		if (word_is(arguments[at], "auth")) {
			position = at + 2;
			at++;
		}
	}
	return position;
}

bool login_must_wait(
	struct caller *caller, const struct command *command, const struct bytes *arguments, uint32_t count)
{
	struct redis *redis = caller->redis;
	const uint32_t at = password_position(command, arguments, count);
	struct credential credential;

	if (at == 0 ||
		find_credential(redis, at > 1 ? arguments[at - 1] : bytes_text(default_user.name), &credential) !=
			STATUS_OK ||
		redis->access.check_secret(redis->access.arg, &credential.hash, arguments[at]) != STATUS_BUSY)
		return false;
	list_push_back(&redis->authenticating, &caller->waiting);
	return true;
}

void redis_resume_logins(struct redis *redis)
{
	for (struct list *link; redis != NULL && (link = list_pop_front(&redis->authenticating)) != NULL;)
		redis_dirty(LIST_ENTRY(link, struct caller, waiting));
}

static bool is_current(const struct redis *redis, const struct login *login)
{
	struct credential credential;
	const enum status status = front_credential(&redis->access, login->actor.principal, &credential);

	if (!login->in_cluster)
		return status == STATUS_NOT_FOUND;
	return status == STATUS_OK && credential_equal(&credential, &login->credential);
}

void redis_access_changed(struct redis *redis)
{
	bool any_revoked = false;

	if (redis == NULL)
		return;
	for (struct list *link = redis->logins.next; link != &redis->logins; link = link->next) {
		struct login *login = LIST_ENTRY(link, struct login, link);

		if (!login->revoked && !is_current(redis, login))
			login->revoked = any_revoked = true;
	}
	if (!any_revoked)
		return;
	LIST_EACH_SAFE(link, &redis->callers)
	{
		struct caller *caller = LIST_ENTRY(link, struct caller, of_redis);

		if (caller->user != NULL && login_of(caller->user)->revoked)
			caller_free(caller);
	}
}

/* The serving node checks and logs one principal and one origin per call. */
bool logins_share_calls(
	const struct redis *redis, const struct redis_user *a, const struct redis_user *b, struct bytes key)
{
	const struct front_access *access = &redis->access;

	if (a == b)
		return true;
	if (front_enforces(access) && strcmp(a->name, b->name) != 0)
		return false;
	return access->is_logged == NULL || !access->is_logged(access->arg, key);
}
