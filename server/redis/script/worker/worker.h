/* The process that runs Lua for a node. It has one thread, and its standard input is a socket to the node. */
#ifndef DOMICILE_SERVER_REDIS_SCRIPT_WORKER_WORKER_H
#define DOMICILE_SERVER_REDIS_SCRIPT_WORKER_WORKER_H

/* Never returns if the command line is that of a worker. Any program that serves scripts calls it first in main(). */
void script_worker_run_if_asked(int argc, char **argv);

#endif
