/* A loan is at most half of what is left, so engines that open later still get a share. */
#include "storage/engine/table_files.h"

enum {
	LIMIT_WITHOUT_POOL = 1024,
	POOL_MAX = 1 << 20,
	GROWTH_DIVISOR = 32, /* Any engine may grow, so even an empty one borrows this fraction of what is left. */
	GROWTH_MAX = 1024,   /* 16 GiB of table files. */
};

static uint64_t smaller(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

uint64_t table_files_pool(uint64_t descriptor_limit)
{
	if (descriptor_limit <= LIMIT_WITHOUT_POOL)
		return 0;
	return smaller((descriptor_limit - LIMIT_WITHOUT_POOL) / 4, POOL_MAX);
}

uint64_t table_files_loan(uint64_t available, uint64_t tables)
{
	return smaller(tables + smaller(available / GROWTH_DIVISOR, GROWTH_MAX), available / 2);
}
