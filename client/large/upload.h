/* Uploads, for the HTTP front end. Not exported from the shared library. */
#ifndef DOMICILE_CLIENT_UPLOAD_H
#define DOMICILE_CLIENT_UPLOAD_H

#include "client/domicile.h"

/* Runs on the loop, during a call of the upload. `version` is the key's current one; 0: it is absent. */
typedef bool upload_accepts_fn(void *arg, uint64_t version);
/* After dom_upload_expect(): if the key has another version that `accepts` allows, the upload expects that instead. */
void upload_set_condition(dom_upload *upload, upload_accepts_fn *accepts, void *arg);

#endif
