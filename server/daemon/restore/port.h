/* How a restore's state machine (machine.h) meets its driver: the calls that it starts, and what it waits for. */
#ifndef DOMICILE_SERVER_DAEMON_RESTORE_PORT_H
#define DOMICILE_SERVER_DAEMON_RESTORE_PORT_H

#include "client/restore/restore.h"
#include "policy/map/restore.h"
#include "storage/backup/store.h"

struct restore_reply {
	void *call; /* The driver's. NULL if none was started; the status is then NO_MEMORY. */
	/* The driver sets the rest, and lends the message and the value until the call is released. */
	enum status status;
	const char *message;
	struct bytes value; /* Of a read, or a node's answer. */
	uint64_t version, expires_us;
	uint64_t home; /* After POLICY_MISMATCH, as from client_restore_home(). */
	bool large;    /* `value` is a manifest. */
	bool locked;   /* After QUORUM_UNAVAILABLE, as from client_restore_met_lock(). */
	bool yields;   /* The node has other traffic, to which the restore should yield. */
};

/* Calls that are awaited together. Starts zeroed. */
struct restore_calls {
	struct restore_reply *at;
	uint32_t count;
	bool out_of_memory; /* Some could not be added. */
	bool ended;	    /* Set by the driver, once it has filled in every reply. */
};

struct restore_io {
	void *arg;
	/* Each starts a call and returns at once, having copied its arguments. NULL: no memory, or no client. */
	void *(*request)(void *arg, const struct restore_call *request);
	void *(*ask)(void *arg, uint64_t node, const char *verb, struct bytes body, uint32_t timeout_ms);
	void *(*fetch_map)(void *arg, uint32_t timeout_ms); /* From the job's node, which has checked its signatures. */
	void (*release)(void *call);			    /* It has ended. */
	/* Shows the progress to administrators. False: the job is to stop. */
	bool (*publish)(void *arg, const struct restore_progress *progress);
	enum status (*checkpoint)(void *arg, const struct restore_progress *progress, struct backup_error *error);
};

/* What the driver knows at the start of a step. */
struct restore_moment {
	uint64_t now_ns, wall_us;
	uint64_t resumed_ns; /* When a read last stopped waiting for the target; 0: none has waited. */
	bool stop;	     /* The job is cancelled, or the node is stopping. */
};

/* What must happen before the next step. */
struct job_action {
	enum { JOB_CONTINUE, JOB_AWAIT, JOB_PAUSE, JOB_FINISHED } kind;
	struct restore_calls *calls; /* AWAIT: they must have ended. */
	uint64_t until_ns;	     /* PAUSE. An earlier step is harmless. */
	enum status status;	     /* FINISHED: there is no next step. */
};

struct restore_port {
	struct restore_io io;
	struct restore_moment moment;
	struct job_action action; /* Of the current step. */
};

/* Appends a reply without a call, which the caller may then start. NULL: out of memory. */
struct restore_reply *restore_calls_add(struct restore_calls *calls);
/* Appends a verb to a node, or a reply without a call if `node` is 0. */
void restore_calls_ask(const struct restore_port *port, struct restore_calls *calls, uint64_t node, const char *verb,
	struct bytes body);
void restore_calls_clear(const struct restore_port *port, struct restore_calls *calls);

/* If these return true they have set the step's action, and the caller must return and ask again in the next step. */
bool restore_awaits(struct restore_port *port, struct restore_calls *calls) MUST;
bool restore_pauses(struct restore_port *port, uint64_t until_ns) MUST; /* A stop ends the pause. */

/* Takes several steps, with `calls` as its state. The last one sets *map; release it with backup_rules_free(). */
enum status restore_fetch_map(struct restore_port *port, struct restore_calls *calls, struct cluster_map **map,
	struct backup_error *error) MUST;
enum status restore_cancelled(struct backup_error *error);

#endif
