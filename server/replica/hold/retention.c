/* See retention.h. */
#include "server/replica/hold/retention.h"

#include <assert.h>

#include "base/time_units.h"
#include "server/replica/feature.h"
#include "wire/command_retain.h"

#define RETENTION_MARK "retention" /* Its value is the map epoch and a struct retain_step. */

const struct retention *driver_retention(const struct driver *driver)
{
	return replica_retention(driver);
}

uint64_t retention_end_us(const struct retention *retention, uint64_t written_us)
{
	return written_us + (uint64_t)retention->retain_s * SECOND_US;
}

/* RT2: neither an entry's version nor a replica's clock ends retention, since either may be ahead. */
bool retention_covers(const struct retention *retention, uint64_t written_us)
{
	return retention->retain_s != 0 && retention_end_us(retention, written_us) > retention->confirmed_us;
}

/* A leader with an older map still tells the time, but cannot bring back its rule. */
enum status retain_apply(struct driver *driver, struct change_record *change)
{
	struct retention *retention = replica_retention(driver);
	uint8_t mark[8 + RETAIN_STEP_SIZE];
	struct retain_step step;
	struct packer packer;
	const bool valid = retain_step_decode(change->command.value, &step);

	assert(valid); /* command_decode has checked it. */
	if (change->command.map_epoch >= retention->map_epoch) {
		retention->map_epoch = change->command.map_epoch;
		retention->retain_s = step.retain_s;
	}
	if (step.confirmed_us != 0)
		retention->confirmed_us = step.confirmed_us;
	pack_init(&packer, mark, sizeof(mark));
	pack_u64(&packer, retention->map_epoch);
	retain_step_encode(&(struct retain_step){ retention->retain_s, retention->confirmed_us }, &packer);
	engine_batch_put(change->batch, ENGINE_SPACE_MARKS, bytes_text(RETENTION_MARK), pack_result(&packer));
	return STATUS_OK;
}

static enum status retention_load(struct driver *driver)
{
	struct buffer *mark = NULL;
	struct unpacker unpacker;
	struct retain_step step;
	enum status status = engine_get(driver_engine(driver), ENGINE_SPACE_MARKS, bytes_text(RETENTION_MARK), &mark);

	if (status != STATUS_OK)
		return status == STATUS_NOT_FOUND ? STATUS_OK : status;
	unpack_init(&unpacker, buffer_bytes(mark));
	const uint64_t map_epoch = unpack_u64(&unpacker);

	if (retain_step_decode(unpack_raw(&unpacker, RETAIN_STEP_SIZE), &step) && unpack_end(&unpacker))
		*replica_retention(driver) = (struct retention){ map_epoch, step.confirmed_us, step.retain_s };
	else
		status = STATUS_CORRUPT;
	buffer_unref(mark);
	return status;
}

static void retention_forget(struct driver *driver)
{
	*replica_retention(driver) = (struct retention){ 0 };
}

const struct replica_feature retention_feature = {
	.state_size = sizeof(struct retention),
	.load = retention_load,
	.forget = retention_forget,
};
