/* server/node/erasure/search.c: MESSAGE_ADMIN `residency.search`, from an administrator: a slice of a search of all
 * that this node has on its disk, for what the needles in the body stand for (base/search.h). They say nothing of the
 * bytes themselves, so the question may go where those may not be. Read only, on a thread that may block.
 *
 * One slice at a time, whoever asks, and so many bytes a second at most: in between the node answers BUSY, and each
 * answer says when the next one is welcome. Nothing is remembered from one slice to the next, so who goes away leaves
 * nothing behind. */
#include "server/node/core.h"
#include "server/node/verbs.h"

#include <stdlib.h>

#include "base/buffer.h"
#include "base/log.h"
#include "server/node/node_job.h"
#include "server/node/reply.h"
#include "storage/erasure/search.h"

struct disk_search {
	bool running;	    /* A slice is on the block pool. */
	uint64_t rested_ns; /* No slice starts before this time. */
};

enum {
	SLICE_SIZE = 32 << 20,		   /* bytes */
	SEARCH_BYTES_A_SECOND = 128 << 20, /* what a disk can spare */
};

struct search_job {
	struct pool_job pool;
	uint64_t connection, request, began_ns;
	struct search_place from;
	struct needles needles;
	struct search_slice slice;
};

static enum status search_run(void *arg)
{
	struct search_job *job = arg;

	return search_files(node_data_path(job->pool.node), node_options(job->pool.node)->log,
		node_data_keys(job->pool.node), &job->from, &job->needles, SLICE_SIZE, &job->slice);
}

/* No more bytes a second than that, and no more than half of a core. */
static void pace(struct search_job *job)
{
	struct node *node = job->pool.node;
	uint64_t now_ns = node_clock_ns(node);

	disk_search_state(node)->rested_ns = job->began_ns + job->slice.size * 1000 / (SEARCH_BYTES_A_SECOND / 1000000);
	if (disk_search_state(node)->rested_ns < now_ns + (now_ns - job->began_ns))
		disk_search_state(node)->rested_ns = now_ns + (now_ns - job->began_ns);
	if (disk_search_state(node)->rested_ns > now_ns && job->slice.next.stage != SEARCH_ENDED)
		job->slice.pause_ms = (uint32_t)((disk_search_state(node)->rested_ns - now_ns) / 1000000) + 1;
}

static void search_done(void *arg)
{
	struct search_job *job = arg;
	struct node *node = job->pool.node;
	struct buffer *buffer = buffer_new(SEARCH_REPLY_MAX);
	struct message reply;
	struct packer packer;

	disk_search_state(node)->running = false;
	pace(job);
	if (buffer == NULL || job->pool.status != STATUS_OK) {
		gateway_reply(node, job->connection, job->request, STATUS_BUSY, "this node is out of memory");
	} else {
		pack_init(&packer, buffer->data, buffer->size);
		search_slice_encode(&job->slice, &packer);
		assert(!packer.overflow);
		gateway_reply_begin(node, &reply, job->request, STATUS_OK);
		reply.reply.detail = pack_result(&packer);
		node_reply(node, job->connection, &reply);
	}
	buffer_unref(buffer);
	free(job);
}

static const struct pool_job_type search_type = { .run = search_run, .done = search_done };

void search_requested(struct node *node, const struct verb_call *call)
{
	struct search_job *job;
	enum status status;

	if (disk_search_state(node)->running || node_now_ns(node) < disk_search_state(node)->rested_ns) {
		verb_reply(node, call, STATUS_BUSY,
			"a disk search is running on this node or has just finished; retry shortly");
		return;
	}
	job = calloc(1, sizeof(*job));
	status = job == NULL ? STATUS_BUSY : search_request_decode(call->body, &job->from, &job->needles);
	if (status != STATUS_OK) {
		verb_reply(node, call, status,
			status == STATUS_BUSY ? "this node is out of memory"
					      : "cannot decode the search request; check that domctl and domiciled "
						"have the same version");
		free(job);
		return;
	}
	job->connection = call->connection;
	job->request = call->request;
	job->began_ns = node_now_ns(node);
	disk_search_state(node)->running = true;
	if (job->from.stage == SEARCH_FILES && job->from.path[0] == '\0')
		log_info("disk search started", LOG_S("for", call->who->name), LOG_U("needles", job->needles.count));
	node_job_start(&job->pool, node, NULL, &search_type, job);
}

const struct service disk_search_service = {
	.state_size = sizeof(struct disk_search),
};
