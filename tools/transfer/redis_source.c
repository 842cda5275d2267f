/* See tools/transfer/redis_source.h. */
#include "tools/transfer/redis_source.h"

#include <stdio.h>
#include <stdlib.h>

static const char check_password[] = "give the user and password in the URL, or the password in REDISCLI_AUTH";

static struct bytes bytes_of_reply(const redisReply *reply)
{
	return bytes_of(reply->str, reply->len);
}

static bool is_error(const redisReply *reply, const char *code)
{
	return reply != NULL && reply->type == REDIS_REPLY_ERROR && strncmp(reply->str, code, strlen(code)) == 0;
}

static void send_command(struct redis_source *source, const char *name, struct bytes argument)
{
	redis_link_send(&source->link, (struct bytes[]){ bytes_text(name), argument }, 2);
}

/* Fails the link unless the reply has this type. */
static bool expect_reply(struct redis_source *source, const redisReply *reply, int type, const char *command)
{
	char shown[KEY_ROW_SHOWN_MAX];

	if (reply != NULL && reply->type == type)
		return true;
	if (is_error(reply, "NOAUTH"))
		redis_link_fail(&source->link, check_password, "the server requires a password");
	else if (is_error(reply, ""))
		redis_link_fail(&source->link, "see `domctl help DOM-K007` for what the server must allow",
			"%s failed: %s", command, key_row_show(bytes_of_reply(reply), shown));
	else
		redis_link_fail(&source->link, "check that this is a Redis server", "unexpected reply to %s", command);
	return false;
}

/* --- opening -------------------------------------------------------------------------------------------- */

/* The server's error is not shown, since some repeat the command's arguments. */
static void log_in(struct redis_source *source, const struct redis_url *url)
{
	const char *password = url->password[0] != '\0' ? url->password : getenv("REDISCLI_AUTH");

	if (password == NULL)
		password = "";
	if (url->user[0] != '\0')
		redis_link_send(&source->link,
			(struct bytes[]){ bytes_text("AUTH"), bytes_text(url->user), bytes_text(password) }, 3);
	else if (password[0] != '\0')
		send_command(source, "AUTH", bytes_text(password));
	else
		return;
	redisReply *reply = redis_link_receive(&source->link);
	if (is_error(reply, ""))
		redis_link_fail(
			&source->link, check_password, "the server refused the user or password, or takes none");
	freeReplyObject(reply);
}

/* Each node scans only its own keys, so the copy would be silently partial. An ACL may forbid INFO, but not HELLO. */
static void refuse_cluster(struct redis_source *source)
{
	bool cluster = false;

	send_command(source, "INFO", bytes_text("cluster"));
	redisReply *reply = redis_link_receive(&source->link);
	if (reply != NULL && reply->type == REDIS_REPLY_STRING) {
		cluster = strstr(reply->str, "cluster_enabled:1") != NULL;
	} else {
		freeReplyObject(reply);
		send_command(source, "HELLO", bytes_text("2"));
		reply = redis_link_receive(&source->link);
		const size_t count = expect_reply(source, reply, REDIS_REPLY_ARRAY, "HELLO") ? reply->elements : 0;
		for (size_t i = 0; i + 1 < count; i += 2)
			cluster |= bytes_equal(bytes_of_reply(reply->element[i]), bytes_text("mode")) &&
				   bytes_equal(bytes_of_reply(reply->element[i + 1]), bytes_text("cluster"));
	}
	freeReplyObject(reply);
	if (cluster)
		redis_link_fail(&source->link,
			"run the import with --one-node against each primary, while no slots are migrating",
			"this is a Redis Cluster node, which has only a part of the keys");
}

static void select_database(struct redis_source *source, uint32_t database)
{
	char number[16];

	snprintf(number, sizeof(number), "%u", database);
	send_command(source, "SELECT", bytes_text(number));
	redisReply *reply = redis_link_receive(&source->link);
	(void)expect_reply(source, reply, REDIS_REPLY_STATUS, "SELECT");
	freeReplyObject(reply);
}

static void send_scan(struct redis_source *source, struct bytes cursor)
{
	const struct bytes words[] = { bytes_text("SCAN"), cursor, bytes_text("MATCH"), bytes_text(source->match),
		bytes_text("COUNT"), bytes_text("1000") };

	redis_link_send(&source->link, words, sizeof(words) / sizeof(words[0]));
	source->scanning = true;
}

void redis_source_open(struct redis_source *source, const struct redis_link_options *options)
{
	source->other_types = json_object();
	redis_link_open(&source->link, options);
	log_in(source, options->url);
	if (!source->one_node)
		refuse_cluster(source);
	if (options->url->database != 0)
		select_database(source, options->url->database);
	send_scan(source, bytes_text("0"));
}

/* --- rows ----------------------------------------------------------------------------------------------- */

static bool is_page(struct redis_source *source, const redisReply *page)
{
	if (!expect_reply(source, page, REDIS_REPLY_ARRAY, "SCAN") ||
		!expect_reply(source, page->elements == 2 ? page->element[0] : NULL, REDIS_REPLY_STRING, "SCAN") ||
		!expect_reply(source, page->element[1], REDIS_REPLY_ARRAY, "SCAN"))
		return false;
	for (size_t i = 0; i < page->element[1]->elements; i++)
		if (!expect_reply(source, page->element[1]->element[i], REDIS_REPLY_STRING, "SCAN"))
			return false;
	return true;
}

static void receive_page(struct redis_source *source)
{
	freeReplyObject(source->page);
	source->page = redis_link_receive(&source->link);
	source->next_key = 0;
	source->scanning = false;
	if (!is_page(source, source->page))
		return;
	const redisReply *cursor = source->page->element[0], *keys = source->page->element[1];
	for (size_t i = 0; i < keys->elements; i++) {
		send_command(source, "TYPE", bytes_of_reply(keys->element[i]));
		send_command(source, "GET", bytes_of_reply(keys->element[i]));
		send_command(source, "PTTL", bytes_of_reply(keys->element[i]));
	}
	if (strcmp(cursor->str, "0") != 0)
		send_scan(source, bytes_of_reply(cursor));
}

static void reject_type(struct redis_source *source, const redisReply *type, struct key_row *row)
{
	char name[KEY_ROW_SHOWN_MAX], shown[KEY_ROW_SHOWN_MAX];
	const json_t *count = json_object_get(source->other_types, key_row_show(bytes_of_reply(type), name));

	json_object_set_new(source->other_types, name, json_integer(json_integer_value(count) + 1));
	key_row_reject(row, "'%s' is a %s, and only strings are imported", key_row_show(row->key, shown), name);
}

static void fill_row(struct redis_source *source, const redisReply *type, const redisReply *ttl, struct key_row *row)
{
	enum { PTTL_NO_EXPIRY = -1 };
	const redisReply *value = source->value;
	char shown[KEY_ROW_SHOWN_MAX];

	if (is_error(value, "NOPERM") && strstr(value->str, "access") != NULL) {
		key_row_reject(row, "this Redis user may not read '%s'; narrow --match", key_row_show(row->key, shown));
		return;
	}
	if (!expect_reply(source, type, REDIS_REPLY_STATUS, "TYPE") ||
		!expect_reply(source, ttl, REDIS_REPLY_INTEGER, "PTTL"))
		return;
	if (is_error(value, "WRONGTYPE")) {
		reject_type(source, type, row);
	} else if (value->type == REDIS_REPLY_NIL || (ttl->integer <= 0 && ttl->integer != PTTL_NO_EXPIRY)) {
		row->expires_at_ms = 1; /* It expired or was deleted after SCAN returned it. */
	} else if (expect_reply(source, value, REDIS_REPLY_STRING, "GET")) {
		row->value = bytes_of_reply(value);
		row->ttl_ms = ttl->integer == PTTL_NO_EXPIRY ? DOM_TTL_NONE : (uint64_t)ttl->integer;
	}
}

bool redis_source_next(struct redis_source *source, struct key_row *row)
{
	while (!redis_link_failed(&source->link) &&
		(source->page == NULL || source->next_key == source->page->element[1]->elements)) {
		if (!source->scanning)
			return false;
		receive_page(source);
	}
	if (redis_link_failed(&source->link))
		return false;
	*row = (struct key_row){ .key = bytes_of_reply(source->page->element[1]->element[source->next_key++]) };
	redisReply *type = redis_link_receive(&source->link);
	freeReplyObject(source->value);
	source->value = redis_link_receive(&source->link);
	redisReply *ttl = redis_link_receive(&source->link);
	if (ttl != NULL)
		fill_row(source, type, ttl, row);
	freeReplyObject(type);
	freeReplyObject(ttl);
	return !redis_link_failed(&source->link);
}

void redis_source_close(struct redis_source *source)
{
	freeReplyObject(source->page);
	freeReplyObject(source->value);
	json_decref(source->other_types);
	redis_link_close(&source->link);
}
