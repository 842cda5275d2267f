/* Finds damage in the small files and the ledger without waiting for a reader, and repairs the small files. It runs at
 * each start, and then in rounds on the background pool. The access logs' writer checks their segments likewise. */
#ifndef DOMICILE_SERVER_NODE_HEALTH_FILE_CHECK_H
#define DOMICILE_SERVER_NODE_HEALTH_FILE_CHECK_H

#include "base/time_units.h"

#define FILE_CHECK_FIRST_NS (60 * SECOND_NS)   /* From a start to the first round. */
#define FILE_CHECK_PAUSE_NS (3600 * SECOND_NS) /* Between two rounds. */

#endif
