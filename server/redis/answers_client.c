/* server/redis/answers_client.c: HELLO and CLIENT: who talks, and how. What clients send when they connect must not
 * fail: the names are kept, and shown by CLIENT LIST. */
#include "base/clock.h"
#include "base/text.h"
#include "server/redis/answers.h"
#include "server/redis/resp/number.h"
#include "server/redis/redis_internal.h"

enum { LIST_LINE_MAX = 640 };

/* --- HELLO --------------------------------------------------------------------------------------------------- */

static bool name_is_fine(struct bytes name)
{
	const uint8_t *at = name.data;
	bool fine = name.size < NAME_SIZE_MAX;
	for (size_t i = 0; i < name.size && fine; i++)
		fine = at[i] >= '!' && at[i] <= '~';
	return fine;
}

static void set_name(char out[NAME_SIZE_MAX], struct bytes name)
{
	struct text text;
	text_init(&text, out, NAME_SIZE_MAX);
	text_add_bytes(&text, name);
}

/* The region of a place: what is neither zone nor node. */
static struct bytes region_of(const char *place)
{
	size_t end = strlen(place), begin;
	for (unsigned i = 0; i < 2; i++)
		while (end > 0 && place[--end] != '/')
			;
	begin = end;
	while (begin > 0 && place[begin - 1] != '/')
		begin--;
	return bytes_of(place + begin, end - begin);
}

static void greet(struct caller *caller, struct writer *reply)
{
	const struct redis *redis = caller->redis;
	write_map(reply, 9);
	write_text(reply, "server");
	write_text(reply, "redis");
	write_text(reply, "version");
	write_text(reply, REDIS_VERSION);
	write_text(reply, "proto");
	write_number(reply, caller->protocol);
	write_text(reply, "id");
	write_number(reply, (int64_t)caller->id);
	write_text(reply, "mode");
	write_text(reply, redis->says_cluster ? "cluster" : "standalone");
	write_text(reply, "role");
	write_text(reply, "master");
	write_text(reply, "modules");
	write_array(reply, 0);
	write_text(reply, "domicile_version");
	write_text(reply, redis->version);
	write_text(reply, "availability_zone");
	write_bulk(reply, region_of(redis->place));
}

/* Pairs that are not known are skipped: newer clients send more of them. Who is nobody yet says here who he is. */
void answer_hello(struct caller *caller, const struct bytes *arguments, uint32_t count, struct writer *reply)
{
	int64_t protocol = caller->protocol;
	const struct bytes *name = NULL, *user = NULL;
	if (count > 1 && !number_parse(arguments[1], &protocol)) {
		write_error(reply, "ERR Protocol version is not an integer or out of range");
		return;
	}
	if (protocol != RESP2 && protocol != RESP3) {
		write_error(reply, "NOPROTO unsupported protocol version");
		return;
	}
	for (uint32_t at = 2; at < count; at += 2) {
		if (word_is(arguments[at], "auth") && count - at > 2) {
			user = &arguments[at + 1];
			at++;
			continue;
		}
		if (count - at < 2) {
			write_error_about(reply, "ERR Syntax error in HELLO option '", arguments[at], "'");
			return;
		}
		name = word_is(arguments[at], "setname") ? &arguments[at + 1] : name;
	}
	if (name && !name_is_fine(*name)) {
		write_error(reply, "ERR Client names cannot contain spaces, newlines or special characters.");
		return;
	}
	if (user && !caller_authenticate(caller, user[0], user[1], reply))
		return;
	if (!caller->user) {
		write_error(reply, "NOAUTH HELLO must be called with the client already authenticated, otherwise the "
				   "HELLO AUTH <user> <pass> option can be used to authenticate the client and "
				   "select the RESP protocol version at the same time");
		return;
	}
	if (name)
		set_name(caller->name, *name);
	caller->protocol = caller->output.protocol = reply->protocol = (uint8_t)protocol;
	greet(caller, reply);
}

/* --- CLIENT -------------------------------------------------------------------------------------------------- */

static void add_word(struct text *text, const char *name, const char *value)
{
	text_add(text, name);
	text_add(text, value);
}

static void add_number(struct text *text, const char *name, uint64_t value)
{
	text_add(text, name);
	text_add_u64(text, value);
}

static void describe(const struct caller *caller, struct writer *out)
{
	char line[LIST_LINE_MAX];
	struct text text;
	const struct client_activity activity = caller_activity(caller); /* First, so that it is not after `now`. */
	uint64_t now = clock_boot_ns();
	text_init(&text, line, sizeof(line));
	add_number(&text, "id=", caller->id);
	add_word(&text, " addr=", caller->address);
	add_word(&text, " name=", caller->name);
	add_number(&text, " age=", (now - caller->created_ns) / 1000000000);
	add_number(&text, " idle=", (now - activity.active_ns) / 1000000000);
	add_word(&text, " flags=", caller->multi ? "x" : "N");
	add_number(&text, " db=", caller->database);
	add_word(&text, " sub=0 psub=0 ssub=0 multi=", caller->multi ? "" : "-1");
	if (caller->multi)
		text_add_u64(&text, caller->multi->count);
	add_number(&text, " qbuf=", caller->reader.size - caller->reader.begin);
	add_number(&text, " omem=", caller->output.size);
	add_word(&text, " cmd=", activity.last ? activity.last->name : "NULL");
	add_word(&text, " user=", caller->user ? caller->user->name : "(none)");
	add_word(&text, " resp=", caller->protocol == RESP3 ? "3" : "2");
	add_word(&text, " lib-name=", caller->library);
	add_word(&text, " lib-ver=", caller->library_version);
	add_number(&text, " tot-cmds=", activity.commands);
	text_add(&text, "\n");
	write_raw(out, bytes_of(text.data, text.size));
}

/* Who has keys of its own has connections of its own too. */
static bool sees(const struct caller *caller, const struct caller *other)
{
	const bool confined = caller->user->own.prefix[0] != '\0' || front_enforces(&caller->redis->access);
	return !confined || (other->user && strcmp(caller->user->name, other->user->name) == 0);
}

static void list(struct caller *caller, bool all, struct writer *reply)
{
	struct writer lines;
	writer_init(&lines, reply->protocol);
	if (!all)
		describe(caller, &lines);
	for (struct list *link = caller->redis->callers.next; all && link != &caller->redis->callers;
		link = link->next) {
		const struct caller *other = LIST_ENTRY(link, struct caller, of_redis);
		if (sees(caller, other))
			describe(other, &lines);
	}
	write_verbatim(reply, writer_bytes(&lines));
	reply->failed = reply->failed || lines.failed;
	writer_free(&lines);
}

/* Filters of CLIENT KILL; all that are given must fit. */
struct victims {
	struct bytes address;
	int64_t id;
	bool skip_me, of_type;
};

static bool parse_victims(const struct bytes *arguments, uint32_t count, struct victims *victims, struct writer *reply)
{
	*victims = (struct victims){ .id = -1, .skip_me = true, .of_type = true };
	for (uint32_t at = 2; at < count; at += 2) {
		if (count - at < 2) {
			write_syntax_error(reply);
			return false;
		}
		struct bytes value = arguments[at + 1];
		if (word_is(arguments[at], "id")) {
			if (!number_parse(value, &victims->id) || victims->id <= 0) {
				write_error(reply, "ERR client-id should be greater than 0");
				return false;
			}
		} else if (word_is(arguments[at], "addr")) {
			victims->address = value;
		} else if (word_is(arguments[at], "skipme") && (word_is(value, "yes") || word_is(value, "no"))) {
			victims->skip_me = word_is(value, "yes");
		} else if (word_is(arguments[at], "type")) {
			victims->of_type = word_is(value, "normal");
		} else {
			write_syntax_error(reply);
			return false;
		}
	}
	return true;
}

/* They end as soon as what they wait for is answered. */
static uint32_t kill_victims(struct caller *caller, const struct victims *victims)
{
	struct redis *redis = caller->redis;
	uint32_t killed = 0;
	for (struct list *link = redis->callers.next; link != &redis->callers; link = link->next) {
		struct caller *other = LIST_ENTRY(link, struct caller, of_redis);
		if (!sees(caller, other) || (victims->skip_me && other == caller) || !victims->of_type ||
			other->ending || (victims->id >= 0 && other->id != (uint64_t)victims->id) ||
			(victims->address.size > 0 && !bytes_equal(victims->address, bytes_text(other->address))))
			continue;
		caller_end(other);
		killed++;
	}
	return killed;
}

static void kill_clients(struct caller *caller, const struct bytes *arguments, uint32_t count, struct writer *reply)
{
	struct victims victims = { .address = arguments[2], .id = -1, .of_type = true };
	if (count == 3) { /* the old form: an address */
		if (kill_victims(caller, &victims) > 0)
			write_state(reply, "OK");
		else
			write_error(reply, "ERR No such client");
	} else if (parse_victims(arguments, count, &victims, reply)) {
		write_number(reply, kill_victims(caller, &victims));
	}
}

static void set_reply(struct caller *caller, struct bytes how, struct writer *reply)
{
	if (word_is(how, "on")) {
		caller->silence = SILENCE_NONE;
		write_state(reply, "OK");
	} else if (word_is(how, "off")) {
		caller->silence = SILENCE_ALL;
	} else if (word_is(how, "skip")) {
		caller->silence = caller->silence == SILENCE_ALL ? SILENCE_ALL : SILENCE_NEXT;
	} else {
		write_syntax_error(reply);
	}
}

static void set_info(struct caller *caller, struct bytes what, struct bytes value, struct writer *reply)
{
	bool name = word_is(what, "lib-name");
	if (!name && !word_is(what, "lib-ver")) {
		write_error_about(reply, "ERR Unrecognized option '", what, "'");
	} else if (!name_is_fine(value)) {
		write_error(reply, "ERR lib-name and lib-ver cannot contain spaces, newlines or special characters.");
	} else {
		set_name(name ? caller->library : caller->library_version, value);
		write_state(reply, "OK");
	}
}

static void rename_client(struct caller *caller, struct bytes name, struct writer *reply)
{
	if (name_is_fine(name)) {
		set_name(caller->name, name);
		write_state(reply, "OK");
	} else {
		write_error(reply, "ERR Client names cannot contain spaces, newlines or special characters.");
	}
}

static void show_name(const struct caller *caller, struct writer *reply)
{
	if (caller->name[0] == '\0')
		write_null(reply);
	else
		write_text(reply, caller->name);
}

/* Nothing here is evicted, nor are uses counted. */
static void set_nothing(struct bytes how, struct writer *reply)
{
	if (word_is(how, "on") || word_is(how, "off"))
		write_state(reply, "OK");
	else
		write_syntax_error(reply);
}

bool client_verb_fits(const struct bytes *arguments, uint32_t count, struct writer *error)
{
	static const struct {
		const char *name;
		int arity; /* as of a command, with both words */
	} verbs[] = { { "getname", 2 }, { "id", 2 }, { "info", 2 }, { "kill", -3 }, { "list", -2 }, { "no-evict", 3 },
		{ "no-touch", 3 }, { "reply", 3 }, { "setinfo", 4 }, { "setname", 3 } };
	for (size_t i = 0; i < sizeof(verbs) / sizeof(verbs[0]); i++) {
		if (!word_is(arguments[1], verbs[i].name))
			continue;
		if (verbs[i].arity < 0 ? (int)count >= -verbs[i].arity : (int)count == verbs[i].arity)
			return true;
		write_error_about(
			error, "ERR wrong number of arguments for 'client|", bytes_text(verbs[i].name), "' command");
		return false;
	}
	write_unknown_subcommand(error, "CLIENT", arguments[1]);
	return false;
}

/* The verb is known and has its arguments. */
void answer_client(struct caller *caller, const struct bytes *arguments, uint32_t count, struct writer *reply)
{
	struct bytes verb = arguments[1];
	if (word_is(verb, "setinfo"))
		set_info(caller, arguments[2], arguments[3], reply);
	else if (word_is(verb, "setname"))
		rename_client(caller, arguments[2], reply);
	else if (word_is(verb, "getname"))
		show_name(caller, reply);
	else if (word_is(verb, "id"))
		write_number(reply, (int64_t)caller->id);
	else if (word_is(verb, "info") || word_is(verb, "list"))
		list(caller, word_is(verb, "list"), reply);
	else if (word_is(verb, "kill"))
		kill_clients(caller, arguments, count, reply);
	else if (word_is(verb, "reply"))
		set_reply(caller, arguments[2], reply);
	else
		set_nothing(arguments[2], reply);
}
