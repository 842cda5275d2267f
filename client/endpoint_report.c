/* See endpoint_report.h. */
#include "client/endpoint_report.h"

#include "base/time_units.h"

enum { LOG_PAUSE_MS = 60000 };

void endpoint_report_up(struct endpoint *endpoint)
{
	struct observer *observer = &endpoint->client->observer;

	observer_count(observer, CLIENT_STAT_CONNECTIONS_OPENED);
	if (!endpoint->logged.up)
		observer_log(observer, endpoint->logged.level != 0 ? DOM_LOG_INFO : DOM_LOG_DEBUG,
			"connected to %s at %s", connection_who(endpoint->connection)->place, endpoint->address);
	endpoint->logged.up = true;
}

/* The endpoint whose last line suppresses this one, or NULL. During the pause, only a more severe line gets through.
 * An address has several endpoints if it is both a seed and in the map, or while credentials are renewed. */
static const struct endpoint *suppressor(const struct endpoint *endpoint, enum dom_log_level level, uint64_t now_ns)
{
	LIST_EACH_SAFE(link, &endpoint->client->endpoints)
	{
		const struct endpoint *other = LIST_ENTRY(link, struct endpoint, link);

		if (now_ns < other->logged.pause_until_ns && level <= other->logged.level &&
			strcmp(other->address, endpoint->address) == 0)
			return other;
	}
	return NULL;
}

static void log_down(struct endpoint *endpoint, enum dom_log_level level, const char *what, const char *why)
{
	const uint64_t now_ns = client_now();
	const struct endpoint *other = suppressor(endpoint, level, now_ns);

	if (other != NULL) {
		endpoint->logged = other->logged; /* Either of them may be the one that reconnects. */
		return;
	}
	endpoint->logged = (struct endpoint_logged){ .pause_until_ns = now_ns + LOG_PAUSE_MS * MS_NS, .level = level };
	observer_log(&endpoint->client->observer, level, "%s %s: %s", what, endpoint->address, why);
}

void endpoint_report_down(struct endpoint *endpoint, const char *why)
{
	if (endpoint->role == ENDPOINT_RETIRED)
		return;
	if (endpoint->refusal[0] != '\0')
		why = endpoint->refusal;
	if (endpoint->state != ENDPOINT_READY) {
		log_down(endpoint, endpoint->rejection[0] ? DOM_LOG_ERROR : DOM_LOG_WARNING, "cannot connect to", why);
		return;
	}
	observer_count(&endpoint->client->observer, CLIENT_STAT_CONNECTIONS_LOST);
	log_down(
		endpoint, list_empty(&endpoint->slots) ? DOM_LOG_INFO : DOM_LOG_WARNING, "lost the connection to", why);
}
