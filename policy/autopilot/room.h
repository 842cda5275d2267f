/* The part of the controller's account of disk space that depends on the size of single copies. */
#ifndef DOMICILE_POLICY_CONTROLLER_ROOM_H
#define DOMICILE_POLICY_CONTROLLER_ROOM_H

#include <stdbool.h>
#include <stdint.h>

struct controller;

/* A node keeps as much free as its largest replica takes, up to this many bytes, so that it can compact it. */
enum { ROOM_COMPACTION_MAX = 512 << 20 };

/* What every move leaves free on a node: its reserve, and the space to compact its largest replica. */
uint64_t room_kept_bytes(uint64_t capacity, uint64_t largest_bytes);
bool controller_disk_is_full(const struct controller *controller, uint64_t node); /* As last reported. */

/* How much more the node would keep free for compactions if it received a copy of `bytes`. */
uint64_t controller_compaction_growth(const struct controller *controller, uint64_t node, uint64_t bytes);

#endif
