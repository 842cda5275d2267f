/* The verb with which a restore's job reads erasure records, and has the cluster keep those of its ancestors. A request
 * is one byte of enum records_request, followed by the fields below. A failure is the reply's status. Level 4. */
#ifndef DOMICILE_SERVER_NODE_RESTORE_RECORDS_H
#define DOMICILE_SERVER_NODE_RESTORE_RECORDS_H

#define RESTORE_VERB_RECORDS "backup.restore.records"

/* IDs, positions and the two halves of an object are u64. Rows are struct record_row (wire/command_records.h). */
enum records_request {
	/* The lowest shard to read. Then pairs of a shard and a position, for the records that the job has, by rising
	 * shard. The answer is the lowest shard for the next request, one new pair, and the rows up to it. It is empty
	 * if the shards that the node speaks for have no more. */
	RECORDS_OF_SHARDS = 1,
	RECORDS_PROBE_TARGET, /* A target. The empty answer shows that the node reaches it. */
	RECORDS_LIST_TARGET,  /* A target. The answer has each struct exclusion_object. */
	/* A target and up to RECORDS_OBJECTS_MAX objects. The answer has a byte that is 1 if any is damaged, and the
	 * rows of the others. */
	RECORDS_OF_OBJECTS,
	RECORDS_IMPORT, /* A shard and a RECORDS_ADD step. The answer is one byte: 1 once the shard has the rows. */
	/* Level 5. The lowest shard, a target and a version, and then as RECORDS_OF_SHARDS. The answer leaves out the
	 * records up to that version that the target has. */
	RECORDS_OF_SHARDS_AFTER,
};
enum { RECORDS_OBJECTS_MAX = 16 };

#endif
