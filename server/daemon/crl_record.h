/* Keeps a copy of the lists last accepted from the `crl` file in the data directory, so that a restart refuses another
 * partition of a CRL just as a reload does. Blocks; one thread at a time. */
#ifndef DOMICILE_SERVER_DAEMON_CRL_RECORD_H
#define DOMICILE_SERVER_DAEMON_CRL_RECORD_H

#include "base/status.h"

#define CRL_RECORD_NAME "CRLS.accepted"

struct revocations;

enum status crl_record_store(const char *dir, const struct revocations *accepted) MUST;
/* OK if there is no record. CONFLICT if a list of `fresh` may not replace the recorded one of its CA. */
enum status crl_record_check(const char *dir, const struct revocations *fresh, const char **why) MUST;

#endif
