/* The node's services. To add one, add a row here and define `const struct service NAME_service` in its own file; see
 * service.h. A row without that definition fails to link. */
#ifndef DOMICILE_SERVER_NODE_SERVICE_TABLE_H
#define DOMICILE_SERVER_NODE_SERVICE_TABLE_H

/* SERVICE(name, type of its state on the node, or void).
 *
 * Every hook is called in the order of these rows, and `close` in reverse. The simulator's traces depend on that order,
 * so add rows at the end. */
#define NODE_SERVICES(SERVICE)                                                                                         \
	SERVICE(disk_space, struct disk_space)                                                                         \
	SERVICE(rtt, struct rtt_rows)                                                                                  \
	SERVICE(lag, void)                                                                                             \
	SERVICE(map_gate, struct map_gate)                                                                             \
	SERVICE(map_feed, struct map_feed)                                                                             \
	SERVICE(conditions, struct node_conditions)                                                                    \
	SERVICE(counts, struct node_counts)                                                                            \
	SERVICE(slow, struct slow_log)                                                                                 \
	SERVICE(spans, struct spans)                                                                                   \
	SERVICE(residency_cache, struct residency_cache)                                                               \
	SERVICE(outside, struct outside)                                                                               \
	SERVICE(split, void)                                                                                           \
	SERVICE(ledger, struct node_ledger)                                                                            \
	SERVICE(fence, struct node_fence)                                                                              \
	SERVICE(gateway, void)                                                                                         \
	SERVICE(scans, void)                                                                                           \
	SERVICE(watches, struct node_watches)                                                                          \
	SERVICE(fairness, struct fairness)                                                                             \
	SERVICE(sharing, struct sharing)                                                                               \
	SERVICE(mover, struct mover)                                                                                   \
	SERVICE(leading, void)                                                                                         \
	SERVICE(rebind, struct rebinds)                                                                                \
	SERVICE(disk_loss, struct disk_loss)                                                                           \
	SERVICE(fitness, struct fitness)                                                                               \
	SERVICE(probes, struct probes)                                                                                 \
	SERVICE(autopilot, struct autopilot)                                                                           \
	SERVICE(moves, struct moves)                                                                                   \
	SERVICE(subject_jobs, struct subject_jobs)                                                                     \
	SERVICE(freshness, void)                                                                                       \
	SERVICE(collectors, struct collectors)                                                                         \
	SERVICE(txns, struct node_txns)                                                                                \
	SERVICE(backup_targets, struct backup_targets)                                                                 \
	SERVICE(backup_tasks, struct backup_tasks)                                                                     \
	SERVICE(backup_capture, struct backup_capture)                                                                 \
	SERVICE(backup_restore, struct backup_restore)                                                                 \
	SERVICE(backup_control, struct backup_control)                                                                 \
	SERVICE(backup_exclusions, struct backup_exclusions_state)                                                     \
	SERVICE(restore_fence, struct restore_fence)                                                                   \
	SERVICE(access, struct node_access)                                                                            \
	SERVICE(access_logs, struct access_logs)                                                                       \
	SERVICE(rate, struct node_rate)                                                                                \
	SERVICE(erasure, struct node_erasure)                                                                          \
	SERVICE(erase_demand, void)                                                                                    \
	SERVICE(disk_search, struct disk_search)                                                                       \
	SERVICE(cluster_check, void)                                                                                   \
	SERVICE(cluster_init, struct cluster_init)                                                                     \
	SERVICE(feeds, struct node_feeds)                                                                              \
	SERVICE(encryption, struct encryption)                                                                         \
	SERVICE(locking, struct locking)                                                                               \
	SERVICE(move_room, struct move_room)                                                                           \
	SERVICE(damage, struct damage_records)                                                                         \
	SERVICE(engine_damage, void)                                                                                   \
	SERVICE(copy_checks, struct copy_checks)                                                                       \
	SERVICE(journal_damage, struct journal_damage)                                                                 \
	SERVICE(file_check, struct file_check)                                                                         \
	SERVICE(kept_copies, struct kept_copies)                                                                       \
	SERVICE(slices, struct slices)                                                                                 \
	SERVICE(capture_history, struct capture_histories)                                                             \
	SERVICE(links, struct links)                                                                                   \
	SERVICE(admission, struct admission)                                                                           \
	SERVICE(finalization, struct finalization_reports)                                                             \
	SERVICE(hold_keepers, void)                                                                                    \
	SERVICE(retention_sync, void)

/* STATE(service, type, member of struct hosted), for the services that keep state for each replica. */
#define REPLICA_STATES(STATE)                                                                                          \
	STATE(lag, struct lag_samples, lag)                                                                            \
	STATE(slow, struct cached_estimate, estimate)                                                                  \
	STATE(residency_cache, struct evacuation, evacuation)                                                          \
	STATE(ledger, struct ledger_replica, ledger)                                                                   \
	STATE(gateway, struct gateway_replica, gateway)                                                                \
	STATE(scans, struct scan_replica, scans)                                                                       \
	STATE(watches, struct list, awaiting)                                                                          \
	STATE(mover, struct mover_replica, mover)                                                                      \
	STATE(leading, struct leading_replica, leading)                                                                \
	STATE(split, struct split_progress, split)                                                                     \
	STATE(rebind, struct rebind, rebind)                                                                           \
	STATE(autopilot, struct load_counter, load)                                                                    \
	STATE(moves, struct move_task, move_tasks)                                                                     \
	STATE(subject_jobs, struct subject_runner, subject_runner)                                                     \
	STATE(collectors, struct collector, collector)                                                                 \
	STATE(backup_capture, struct shard_capture, capture)                                                           \
	STATE(capture_history, struct capture_history, captured)                                                       \
	STATE(erasure, struct cleanliness, clean)                                                                      \
	STATE(erase_demand, struct erase_demand, demand)                                                               \
	STATE(cluster_check, struct check_session, checks)                                                             \
	STATE(feeds, struct shard_feeds, feeds)                                                                        \
	STATE(copy_checks, struct check_replica, copy_check)                                                           \
	STATE(admission, struct shard_admission, admission)                                                            \
	STATE(hold_keepers, struct hold_keeper, hold_keeper)                                                           \
	STATE(retention_sync, struct retention_sync, retention_sync)

#endif
