/* Scrubs a whole engine, for the tests of its files. */
#ifndef DOMICILE_TESTS_UNIT_STORAGE_SCRUB_FIXTURE_H
#define DOMICILE_TESTS_UNIT_STORAGE_SCRUB_FIXTURE_H

#include "storage/engine/engine_scrub.h"

static inline enum status scrub_all(struct engine *engine)
{
	struct engine_scrub cursor = { 0 };
	uint64_t bytes = 0;
	enum status status;

	while ((status = engine_scrub_next(engine, &cursor, &bytes)) == STATUS_OK)
		continue;
	return status == STATUS_END ? STATUS_OK : status;
}

#endif
