/* view/change.h: a change of a key, as those who follow it are told by domctl and by HTTP. */
#ifndef DOMICILE_VIEW_CHANGE_H
#define DOMICILE_VIEW_CHANGE_H

#include "client/view/form.h"

struct view_change {
	struct bytes key, value;
	bool gone; /* deleted, or its end has come: there is no value */
	uint64_t version;
	int64_t expires_ms;  /* since 1970; 0: never */
	uint64_t large_size; /* Bytes of a large value, which is left out; otherwise 0. */
};
json_t *view_change(const struct view_change *change, enum form key, enum form value);

#endif
