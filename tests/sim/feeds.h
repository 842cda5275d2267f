/* Feeds beside any workload of the simulator. Without knobs.feeds, these functions do nothing. One run at a time.
 * See docs/development/simulator.md. */
#ifndef DOMICILE_TESTS_SIM_FEEDS_H
#define DOMICILE_TESTS_SIM_FEEDS_H

#include "tests/sim/world.h"

enum { FEED_CLIENT = 20000 }; /* The consumers' numbers on the network start here. */

struct feed_app;
struct feed_definition;

extern bool feeds_everywhere; /* Sets knobs.feeds in every run. */

/* For world.c. */
void feeds_begin(struct world *world);
void feeds_end(const struct world *world);
void feeds_replied(unsigned client, const struct message *message);
void feeds_lost(unsigned client, unsigned slot, uint64_t undelivered);

/* Starts an application. The definition needs no name. */
struct feed_app *feeds_add(struct world *world, const struct feed_definition *feed);
/* Returns when the feed has been created. Its consumer has not read yet, and is paused. `home` may be NULL. */
struct feed_app *feeds_add_unread(struct world *world, const char *prefix, const char *home, uint64_t retain_bytes);
/* Starts random feeds, of all keys or of this prefix. Their consumers crash and pause until the world heals. */
void feeds_operate(struct world *world, const char *prefix);
/* After healing, once writes have ended: what has yet to happen, or NULL. */
const char *feeds_unsettled(struct world *world);
void feeds_check(struct world *world); /* Once feeds and replicas have settled. */
/* Prints what the runs have exercised. Returns what is missing although there were enough runs, or NULL. */
const char *feeds_report(const struct world_stats *stats, uint64_t runs);

#endif
