/* client/client.c: the handle: its loop, its timers and its services, and the options of a call.
 *
 * A client lives on one libevent loop: the caller's, or one that it runs on a thread of its own. Calls come in from any
 * thread through the queue; on the loop's own thread they start at once. There is one libevent timer for all deadlines,
 * armed for the smallest of a heap, and one tick a second for probes.
 *
 * Closing: every open call ends first, then connections go. Within a callback they are released only when the
 * last callback of it has returned (depth), because that one still stands on them. */
#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/random.h"
#include "base/time_units.h"
#include "client/dns_fault.h"
#include "wire/signature.h"
#include "base/text.h"
#include "client/client_internal.h"
#include "client/composite.h"
#include "client/routing/stall.h"
#include "client/unavailable.h"

enum { TICK_MS = 1000, TICK_MS_FIRST = 200, BOOTSTRAP_STAGGER_MS = 300 };

#define CLIENT_SERVICE_ROW(name, type) &client_##name##_service,
static const struct client_service *const services[] = { CLIENT_SERVICES(CLIENT_SERVICE_ROW) };
enum { SERVICE_COUNT = sizeof(services) / sizeof(services[0]) };

uint64_t client_now(void)
{
	return clock_boot_ns();
}

/* --- services --------------------------------------------------------------------------------------------- */

enum status client_configure_services(struct dom_client *client, const dom_connect_options *options)
{
	enum status status = STATUS_OK;
	for (unsigned i = 0; i < SERVICE_COUNT && status == STATUS_OK; i++)
		if (services[i]->configure)
			status = services[i]->configure(client, options);
	return status;
}

static enum status open_services(struct dom_client *client)
{
	enum status status = STATUS_OK;
	for (unsigned i = 0; i < SERVICE_COUNT && status == STATUS_OK; i++)
		if (services[i]->open)
			status = services[i]->open(client);
	return status;
}

void client_tend_services(struct dom_client *client)
{
	for (unsigned i = 0; i < SERVICE_COUNT; i++)
		if (services[i]->tend)
			services[i]->tend(client);
}

void client_flush_services(struct dom_client *client)
{
	for (unsigned i = 0; i < SERVICE_COUNT; i++)
		if (services[i]->flush)
			services[i]->flush(client);
}

static void close_services(struct dom_client *client)
{
	for (unsigned i = 0; i < SERVICE_COUNT; i++)
		if (services[i]->close)
			services[i]->close(client);
}

/* --- life ------------------------------------------------------------------------------------------------- */

struct dom_client *client_ref(struct dom_client *client)
{
	if (client)
		atomic_fetch_add_explicit(&client->refs, 1, memory_order_relaxed);
	return client;
}

void client_unref(struct dom_client *client)
{
	if (!client || atomic_fetch_sub_explicit(&client->refs, 1, memory_order_acq_rel) != 1)
		return;
	assert(client->released);
	monitor_destroy(&client->release);
	pthread_mutex_destroy(&client->map_lock);
	pthread_mutex_destroy(&client->queue.lock);
	free(client);
}

void client_release(struct dom_client *client, bool in_callback)
{
	assert(list_empty(&client->calls) && list_empty(&client->backlog));
	client->closing = true;
	endpoints_free(client, in_callback);
	slots_free(&client->slots);
	backlog_free_queues(client);
	close_services(client);
	if (client->tick)
		event_free(client->tick);
	if (client->sampler)
		event_free(client->sampler);
	if (client->timer)
		event_free(client->timer);
	queue_release(&client->queue);
	if (client->own_thread && client->base)
		event_base_free(client->base);
	if (!client->embed.ask) /* else it is the node's */
		tls_context_free(client->tls);
	timers_deinit(&client->timers);
	pthread_mutex_lock(&client->map_lock);
	free(client->router);
	client->router = NULL;
	pthread_mutex_unlock(&client->map_lock);
	free(client->subject_slots);
	free(client->slots.blocks);
	free(client->lane_memory);
	free(client->bootstraps);
	completion_queue_unref(client->log_queue);
	pthread_mutex_lock(&client->release.lock);
	client->released = true;
	pthread_cond_broadcast(&client->release.changed);
	pthread_mutex_unlock(&client->release.lock);
	client_unref(client);
}

void client_enter(struct dom_client *client)
{
	client->depth++;
	assert(client->depth < 1000);
}

void client_leave(struct dom_client *client)
{
	assert(client->depth > 0);
	if (--client->depth == 0 && client->release_when_left)
		client_release(client, true);
}

/* A call is queued before its cancellation, so it has reached the loop by then. */
bool client_drain_queue(struct dom_client *client)
{
	struct list calls, cancels;
	const bool stop = queue_take(&client->queue, &calls, &cancels);
	for (struct list *link; (link = list_pop_front(&calls));) {
		struct dom_call *call = LIST_ENTRY(link, struct dom_call, link);
		if (call->done) /* queued once more: its callback came after its end */
			call_notify(call);
		else
			call_start(call);
	}
	for (struct list *link; (link = list_pop_front(&cancels));) {
		struct dom_call *call = LIST_ENTRY(link, struct dom_call, cancel_link);
		if (!call->done && !client->closing)
			call_cancel(call);
		call_unref(call);
	}
	return stop;
}

void client_end_calls(struct dom_client *client)
{
	client->closing = true;
	queue_close(&client->queue);
	for (struct list *link; (link = list_first(&client->calls));) /* The backlog moves up as they end. */
		call_close(LIST_ENTRY(link, struct dom_call, link));
	client_drain_queue(client);
}

/* --- the loop ------------------------------------------------------------------------------------------------ */

static void on_wake(evutil_socket_t fd, short what, void *arg)
{
	struct dom_client *client = arg;
	(void)fd;
	(void)what;
	client_enter(client);
	if (client_drain_queue(client))
		event_base_loopbreak(client->base);
	if (client->own_thread)
		fork_guard_yield(&client->fork_guard);
	client_leave(client);
}

static void arm(struct event *event, uint64_t wait_ns)
{
	struct timeval wait = { (time_t)(wait_ns / 1000000000), (suseconds_t)(wait_ns % 1000000000 / 1000) };
	event_add(event, &wait);
}

bool client_timer_add(struct dom_client *client, struct timer *timer, uint64_t at_ns)
{
	if (!timers_set(&client->timers, timer, at_ns))
		return false;
	/* Armed late is wrong, armed early only costs a look: so it is moved forwards only. */
	if (client->timer_armed_ns == 0 || at_ns < client->timer_armed_ns) {
		uint64_t now_ns = client_now();
		client->timer_armed_ns = at_ns;
		arm(client->timer, at_ns > now_ns ? at_ns - now_ns : 0);
	}
	return true;
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct dom_client *client = arg;
	struct timer *first;
	(void)fd;
	(void)what;
	client_enter(client);
	uint64_t now_ns = client_now();
	client->timer_armed_ns = 0;
	while (!client->closing && (first = timers_first(&client->timers)) && first->at_ns <= now_ns) {
		struct run *run = LIST_ENTRY(first, struct run, timer);
		timers_cancel(&client->timers, first);
		if (run->call->stage == CALL_WAITING)
			backlog_timer_fired(run->call);
		else if (run == &run->call->run && run->call->kind->woken)
			run->call->kind->woken(run->call);
		else
			run_expired(run);
	}
	first = timers_first(&client->timers);
	if (first && !client->closing && (client->timer_armed_ns == 0 || first->at_ns < client->timer_armed_ns)) {
		client->timer_armed_ns = first->at_ns;
		arm(client->timer, first->at_ns > now_ns ? first->at_ns - now_ns : 0);
	}
	client_leave(client);
}

static void discount_lookup(struct dom_client *client)
{
	const uint32_t waited_ms =
		client->connect_lookup_ms < BOOTSTRAP_STAGGER_MS ? client->connect_lookup_ms : BOOTSTRAP_STAGGER_MS;

	client->connect_lookup_ms -= waited_ms;
	client->connect_deadline_ns += waited_ms * MS_NS;
}

static void on_sampler(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	endpoints_sample(arg);
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
	struct dom_client *client = arg;
	uint64_t now_ns = client_now();
	(void)fd;
	(void)what;
	client_enter(client);
	if (!client->closing && !client->resolved) {
		if (dns_seed_is_waiting(client))
			discount_lookup(client);
		if (now_ns >= client->connect_deadline_ns)
			fetch_end_bootstrap(client);
		else
			fetch_next_bootstrap(client);
		if (!client->resolved)
			arm(client->tick, BOOTSTRAP_STAGGER_MS * MS_NS);
	} else if (!client->closing) {
		endpoints_tend(client);
		backlog_free_idle_queues(client, now_ns);
		fetch_heard(client, NULL, 0);
		arm(client->tick, TICK_MS * MS_NS);
	}
	client_leave(client);
}

/* --- connect --------------------------------------------------------------------------------------------------- */

void client_resolved(struct dom_client *client, bool connected, const char *why)
{
	if (!client->resolved) {
		struct text text;
		char copy[MESSAGE_SIZE];
		text_init(&text, copy, sizeof(copy));
		text_add(&text, why); /* may be client->why itself */
		memcpy(client->why, copy, sizeof(copy));
		client->resolved = true;
		client->connected = connected;
		if (client->connecting)
			composite_wake_at(client->connecting, client_now());
	}
	arm(client->tick, TICK_MS_FIRST * MS_NS);
}

/* Whether more than half of the calls, of the write lanes, or of some limit of a node's ports is in use. A program with
 * one policy has no other calls to protect, unless one that was refused for lack of room was for another policy. */
static bool is_crowded(void *arg)
{
	const struct dom_client *client = arg;
	if (!client->embed.is_crowded && !client->has_overflowed && !stall_has_seen_several_policies(client->router))
		return false;
	return client->in_flight > client->in_flight_max / 2 || client->lanes.first_free > LANES_MAX / 2 ||
	       (client->embed.is_crowded && client->embed.is_crowded(client->embed.arg));
}

static bool lacks_quorum(void *arg, const struct map_shard *shard)
{
	return unavailable_lacks_quorum(arg, shard);
}

enum status client_open_router(struct dom_client *client)
{
	uint64_t seeds[2];
	client->router = calloc(1, router_size(&map_limits_default));
	client->subject_slots = aligned_alloc(sizeof(struct subject_slot), SUBJECT_CACHE_SIZE(SUBJECTS_CACHED));
	if (!client->router || !client->subject_slots)
		return STATUS_NO_MEMORY;
	router_init(client->router, &map_limits_default, client->who.place);
	router_set_clock(client->router, clock_wall_us(), client_now());
	router_verify_maps(client->router, signature_check);
	stall_set_checks(client->router, (struct stall_checks){ is_crowded, lacks_quorum, client });
	subject_cache_init(router_subjects(client->router), client->subject_slots, SUBJECTS_CACHED);
	if (client->embed.ask)
		router_set_gateway(client->router);
	router_set_restore(client->router, client->embed.restore_version);
	if (random_bytes(seeds, sizeof(seeds)) != STATUS_OK)
		return STATUS_UNSUPPORTED;
	lanes_init(&client->lanes, client->lane_memory, LANES_MAX, seeds[0]);
	client->seed = seeds[1];
	return open_services(client);
}

enum status client_open_loop(struct dom_client *client, struct event_base *base)
{
	client->own_thread = base == NULL;
	client->base = base ? base : event_base_new();
	if (base)
		client->queue.loop_thread = pthread_self();
	if (!client->base || !queue_open(&client->queue))
		return STATUS_NO_MEMORY;
	client->queue.wake = event_new(client->base, client->queue.wake_fd, EV_READ | EV_PERSIST, on_wake, client);
	client->tick = event_new(client->base, -1, 0, on_tick, client);
	client->timer = event_new(client->base, -1, 0, on_timer, client);
	client->sampler = event_new(client->base, -1, 0, on_sampler, client);
	if (!client->queue.wake || !client->tick || !client->timer || !client->sampler)
		return STATUS_NO_MEMORY;
	event_add(client->queue.wake, NULL);
	client->tick_ns = client_now();
	client->connect_deadline_ns = client->tick_ns + client->connect_timeout_ms * MS_NS;
	arm(client->tick, BOOTSTRAP_STAGGER_MS * MS_NS);
	return STATUS_OK;
}

struct dom_client *client_new(const dom_connect_options *options)
{
	struct dom_client *client = calloc(1, sizeof(*client));
	if (!client)
		return NULL;
	fork_init();
	client->generation = fork_generation();
	client->refs = 2; /* The caller's and the loop's. */
	queue_init(&client->queue);
	list_init(&client->backlog);
	list_init(&client->calls);
	list_init(&client->endpoints);
	list_init(&client->awaiting_map);
	timers_init(&client->timers);
	pthread_mutex_init(&client->map_lock, NULL);
	monitor_init(&client->release);
	client->connect_timeout_ms = options->connect_timeout_ms ? options->connect_timeout_ms : CONNECT_TIMEOUT_MS;
	client->in_flight_max = options->in_flight_max ? options->in_flight_max : IN_FLIGHT_MAX;
	client->timeout_ms = options->timeout_ms ? options->timeout_ms : TIMEOUT_MS;
	/* A timeout that the caller chose covers DNS too. */
	if (options->connect_timeout_ms == 0 && client->timeout_ms > CONNECT_TIMEOUT_MS)
		client->connect_lookup_ms = client->timeout_ms - CONNECT_TIMEOUT_MS;
	client->connect_flags = options->flags;
	client->observer.log = options->log;
	client->observer.log_arg = options->log_arg;
	if (options->log == dom_queue_log && completion_queue_ref(options->log_arg))
		client->log_queue = options->log_arg;
	client->slots.blocks = calloc(SLOT_BLOCKS_MAX, sizeof(struct slot *));
	client->lane_memory = calloc(LANES_MAX, sizeof(*client->lane_memory));
	client->bootstraps = calloc(BOOTSTRAPS_MAX, sizeof(*client->bootstraps));
	if (client->slots.blocks && client->lane_memory && client->bootstraps)
		return client;
	dom_close(client);
	return NULL;
}

/* --- options ------------------------------------------------------------------------------------------------ */

static const char *read_flaw(const dom_options *options)
{
	if (options->read == DOM_BOUNDED && options->staleness_max_ms == 0)
		return "DOM_BOUNDED needs options.staleness_max_ms of at least 1; use DOM_STRONG to allow no staleness";
	if (options->read != DOM_BOUNDED && options->staleness_max_ms != 0)
		return "options.staleness_max_ms is valid only with DOM_BOUNDED";
	if (options->read == DOM_SESSION && !options->session)
		return "DOM_SESSION needs options.session";
	if ((int)options->read < 0 || options->read > DOM_NEAREST)
		return "unknown read level; use strong, session, bounded or nearest";
	return NULL;
}

static const char *life_flaw(const dom_options *options)
{
	const uint64_t ms_max = LIFE_US_MAX / 1000;
	if (options->ttl_ms != 0 && options->expires_at_ms != 0)
		return "options.ttl_ms and options.expires_at_ms are both set; set only one";
	if (options->ttl_ms != DOM_TTL_NONE && options->ttl_ms > ms_max)
		return "options.ttl_ms is too large; use DOM_TTL_NONE for no expiry";
	if (options->expires_at_ms < 0 || (uint64_t)options->expires_at_ms > ms_max)
		return "options.expires_at_ms is out of range; give milliseconds since 1970";
	return NULL;
}

static void write_for(struct dom_call *call, const char *place)
{
	const char *why;
	call->written_for = malloc(sizeof(*call->written_for));
	if (!call->written_for)
		call_refuse(call, DOM_NO_MEMORY, NULL);
	else if (!operation_is_write(call->operation))
		call_refuse(call, DOM_INVALID, "options.written_for is valid only for writes");
	else if (!place_parse(place, call->written_for, &why))
		call_refuse(call, DOM_INVALID, "options.written_for must be a place, such as eu/ie/eu-west-1");
}

/* The place is kept where a write keeps written_for. */
static void read_for(struct dom_call *call, const char *place)
{
	const char *why;
	const bool reads_alias = call->operation == OPERATION_ALIAS_GET || call->operation == OPERATION_ALIAS_LIST;
	if ((call->operation != OPERATION_GET && call->operation != OPERATION_SCAN && !reads_alias) ||
		call->written_for) {
		call_refuse(call, DOM_INVALID,
			"options.read_for is valid only for scans, and reads of one key, subject or alias");
		return;
	}
	call->written_for = malloc(sizeof(*call->written_for));
	if (!call->written_for)
		call_refuse(call, DOM_NO_MEMORY, NULL);
	else if (!place_parse(place, call->written_for, &why))
		call_refuse(call, DOM_INVALID, "options.read_for must be a place, such as eu/ie/eu-west-1");
}

static void require_home(struct dom_call *call, const dom_options *options)
{
	call->home_required = true;
	call_home(call, options->require_home);
	if (options->home)
		call_refuse(call, DOM_INVALID, "options.home and options.require_home are both set; set only one");
	if (!operation_is_write(call->operation) || call->operation == OPERATION_DELETE)
		call_refuse_required_home(call);
}

/* What is wrong with the read level is said of writes too, and with the life of reads, which ignore it otherwise:
 * options may serve both. */
static void with_options(struct dom_call *call, const dom_options *options)
{
	static_assert((int)DOM_STRONG == READ_STRONG && (int)DOM_SESSION == READ_SESSION, "one number in both lists");
	static_assert((int)DOM_BOUNDED == READ_BOUNDED && (int)DOM_NEAREST == READ_NEAREST, "likewise");
	static_assert(DOM_TTL_NONE == LIFE_FOR_EVER, "likewise");
	const char *flaw = read_flaw(options);
	if (!flaw)
		flaw = life_flaw(options);
	call->session = session_ref(options->session);
	call->level = (uint8_t)(options->read == 0 ? READ_STRONG : (int)options->read);
	call->staleness_max_ms = options->staleness_max_ms;
	call->life_us = options->ttl_ms == DOM_TTL_NONE ? LIFE_FOR_EVER : options->ttl_ms * 1000;
	call->expires_us = (uint64_t)options->expires_at_ms * 1000;
	if (options->traceparent) /* It often comes from a stranger's request, so a malformed one is ignored. */
		trace_parse(bytes_text(options->traceparent), &call->trace);
	if (flaw) {
		call_refuse(call, DOM_INVALID, flaw);
		return;
	}
	call_guard(call, options->policy);
	if (options->actor)
		actor_copy(&call->actor, options->actor);
	if (options->home)
		call_home(call, options->home);
	if (options->require_home)
		require_home(call, options);
	if (options->written_for)
		write_for(call, options->written_for);
	if (options->read_for)
		read_for(call, options->read_for);
}

dom_options client_options(const dom_options *given)
{
	dom_options options = { 0 };
	if (given) {
		/* Without a size, only the fields that every release has are known to be there. */
		const size_t size = given->size != 0 ? given->size : offsetof(dom_options, home);
		memcpy(&options, given, size < sizeof(options) ? size : sizeof(options));
	}
	options.size = sizeof(options);
	return options;
}

dom_call *client_call(dom_client *client, enum operation operation, struct bytes key, struct bytes value,
	struct bytes after, const dom_options *given)
{
	const dom_options options = client_options(given);
	const bool has_room = backlog_has_room(client, key.size + value.size, options.timeout_ms);
	struct dom_call *call = call_new(
		client, &call_kind_single, key, has_room ? value : bytes_of(NULL, 0), after, options.timeout_ms);
	if (!call)
		return NULL;
	call->operation = (uint8_t)operation;
	if (!has_room)
		call_refuse(call, DOM_BUSY,
			"the cluster is not keeping up, and this client's open calls have reached their memory limit");
	with_options(call, &options);
	return call;
}

static void refuse_size(struct dom_call *call, const char *subject, size_t size, const char *limit)
{
	char message[MESSAGE_SIZE];
	snprintf(message, sizeof(message), "the %s has %zu bytes; the limit is %s", subject, size, limit);
	call_refuse(call, DOM_TOO_LARGE, message);
}

dom_call *client_call_checked(dom_client *client, enum operation operation, struct bytes key, struct bytes value,
	struct bytes after, const dom_options *options)
{
	static const struct bytes none;
	bool key_fits = key.size <= KEY_SIZE_MAX && after.size <= KEY_SIZE_MAX,
	     value_fits = value.size <= VALUE_SIZE_MAX;
	struct dom_call *call = client_call(
		client, operation, key_fits ? key : none, value_fits ? value : none, key_fits ? after : none, options);
	if (!call)
		return NULL;
	if (!key_fits)
		refuse_size(call, "key", key.size > after.size ? key.size : after.size, "4 KiB");
	else if (!value_fits)
		refuse_size(call, "value", value.size, "1 MiB");
	else if (key.size == 0 && !operation_has_prefix(operation))
		call_refuse(call, DOM_INVALID, "the key is empty");
	return call;
}

/* --- statuses -------------------------------------------------------------------------------------------------------
 */

unsigned dom_version(void)
{
	return DOM_VERSION;
}

const char *dom_status_name(enum dom_status status)
{
	return status_name((enum status)status);
}

bool dom_status_retryable(enum dom_status status)
{
	return status_retryable((enum status)status);
}

bool dom_status_maybe_applied(enum dom_status status)
{
	return status_maybe_applied((enum status)status);
}

#define SAME(name) _Static_assert((int)DOM_##name == (int)STATUS_##name, "one number in both lists")
SAME(OK);
SAME(NOT_FOUND);
SAME(RESIDENCY_REFUSED);
SAME(ACCESS_DENIED);
SAME(POLICY_MISMATCH);
SAME(QUORUM_UNAVAILABLE);
SAME(UNKNOWN_OUTCOME);
SAME(TIMED_OUT);
SAME(BUSY);
SAME(TOO_LARGE);
SAME(REPLACED);
SAME(INVALID);
SAME(CANNOT_CONNECT);
SAME(CLOSED);
SAME(CONFLICT);
SAME(NO_MEMORY);
SAME(CANCELLED);
