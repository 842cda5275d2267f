/* See stream_pace.h. Chunks share event loops, links and the journal with small requests, so the window is only as
 * large as the network's delay requires. Near the nodes, a request's latency is mostly their work, so a transfer that
 * shares them has one chunk in flight. A small request then waits for one chunk at most. */
#include "client/routing/large/stream_pace.h"

#include "base/time_units.h"
#include "wire/large.h"

enum {
	WINDOW_MIN = 4,		    /* Unless the transfer yields. So many chunks may also queue. */
	CHUNK_GAP_NS = MS_NS / 2,   /* The window grows by at most one chunk for this much delay, which is 125 MiB/s. */
	QUEUEING_SHARE = 4,	    /* A request that takes up to a quarter longer than the fastest has not queued. */
	NEAR_NS = 10 * MS_NS,	    /* Above this latency, a request mostly travels. */
	NEAR_BEGIN_NS = 25 * MS_NS, /* A request with 12 KiB of keys that is this fast shows at least 4 Mbit/s. */
	READ_PERIOD = 300, /* A download that yields requests a chunk at intervals of this percentage of the latency. */
	WRITE_PERIOD = 200,	     /* An upload's is lower, since it spends part of its latency waiting for disks. */
	QUEUE_MAX_NS = 1000 * MS_NS, /* On a narrow link, even a few queued chunks could outlast their timeout. */
	WINDOW_NARROW = 2,
	PAUSE_MAX_NS = 20 * MS_NS,
	TIMER_SLACK_NS = 4 * MS_NS, /* The next pause makes up for a timer that was late by this much. */
};

/* Larger chunks cost the nodes less for each byte. On a distant or slow link, they would only take longer. */
uint32_t stream_pace_chunk_size(uint64_t latency_ns)
{
	return latency_ns < NEAR_BEGIN_NS ? LARGE_CHUNK_SIZE_NEAR : LARGE_CHUNK_SIZE;
}

void stream_pace_init(struct stream_pace *pace, uint32_t chunk_size, bool writes)
{
	const uint32_t weight = (chunk_size + LARGE_CHUNK_SIZE - 1) / LARGE_CHUNK_SIZE;

	*pace = (struct stream_pace){
		.writes = writes, .weight = weight, .window = (WINDOW_MIN + weight - 1) / weight
	};
}

static void yield(struct stream_pace *pace, uint64_t sent_ns, uint64_t now_ns)
{
	const uint64_t due_ns =
		pace->resume_ns + TIMER_SLACK_NS >= sent_ns && pace->resume_ns <= sent_ns ? pace->resume_ns : sent_ns;
	const uint64_t next_ns = due_ns + (pace->writes ? WRITE_PERIOD : READ_PERIOD) * (now_ns - sent_ns) / 100;

	pace->window = 1;
	pace->resume_ns = next_ns < now_ns + PAUSE_MAX_NS ? next_ns : now_ns + PAUSE_MAX_NS;
}

/* As in TCP Vegas, the delay tells how many chunks are queued. Jitter alone must not close the window. */
static void adapt_window(struct stream_pace *pace, uint64_t sent_ns, uint64_t now_ns)
{
	const uint64_t latency_ns = now_ns - sent_ns, delay_ns = latency_ns - pace->fastest_ns;
	const uint32_t queued =
		delay_ns > pace->fastest_ns / QUEUEING_SHARE ? (uint32_t)(pace->window * delay_ns / latency_ns) : 0;

	if (sent_ns < pace->shrunk_ns) /* It says nothing about the present window. */
		return;
	if (queued >= 2 * WINDOW_MIN) {
		pace->window -= queued / 2;
		pace->shrunk_ns = now_ns;
	} else if (delay_ns > QUEUE_MAX_NS) {
		const uint32_t fitting = (uint32_t)(pace->window * (pace->fastest_ns + QUEUE_MAX_NS) / latency_ns);

		pace->window = fitting > WINDOW_NARROW ? fitting : WINDOW_NARROW;
		pace->shrunk_ns = now_ns;
	} else if (pace->window < WINDOW_MIN ||
		   (queued < WINDOW_MIN && pace->window < STREAM_WINDOW_MAX / pace->weight &&
			   pace->window < pace->fastest_ns / CHUNK_GAP_NS)) {
		pace->window++;
	}
}

void stream_pace_update(struct stream_pace *pace, uint64_t sent_ns, uint64_t now_ns, bool shared)
{
	const uint64_t latency_ns = now_ns - sent_ns;

	if (pace->fastest_ns == 0 || latency_ns < pace->fastest_ns)
		pace->fastest_ns = latency_ns;
	if (shared && pace->fastest_ns < NEAR_NS)
		yield(pace, sent_ns, now_ns);
	else
		adapt_window(pace, sent_ns, now_ns);
}
