/* server/redis/answers.h: the functions behind the table of commands that are more than functions on values. */
#ifndef DOMICILE_SERVER_REDIS_ANSWERS_H
#define DOMICILE_SERVER_REDIS_ANSWERS_H

#include "server/redis/commands.h"

/* answers.c */
answer_fn answer_echo, answer_function, answer_ping, answer_quit, answer_readonly, answer_readwrite, answer_reset,
	answer_select, answer_time, answer_wait, answer_dom_read, answer_dom_trace;
void write_time(struct writer *reply, int64_t us); /* The reply to TIME. */
/* answers_client.c */
answer_fn answer_client, answer_hello;
/* Of CLIENT: asked before it is carried out or queued. False: the error is written. */
bool client_verb_fits(const struct bytes *arguments, uint32_t count, struct writer *error) MUST;
/* users.c */
answer_fn answer_acl, answer_auth;
/* answers_server.c, answers_command.c, answers_cluster.c */
answer_fn answer_config, answer_info, answer_command, answer_cluster;
/* multi.c */
answer_fn answer_discard, answer_multi, answer_unwatch;
task_fn task_exec;
/* scan.c */
task_fn task_scan, task_keys, task_dbsize, task_randomkey, task_flushdb, task_flushall;
/* meta.c */
task_fn task_dom_meta, task_dom_where, task_dom_policy, task_dom_explain;
/* subjects.c */
task_fn task_dom_home, task_dom_sethome, task_dom_move, task_dom_erase;

/* command: in capitals */
void write_unknown_subcommand(struct writer *reply, const char *command, struct bytes word);

#endif
