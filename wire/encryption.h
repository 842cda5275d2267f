/* The body of the admin verb `encryption.rotate`. Pure. */
#ifndef DOMICILE_WIRE_ENCRYPTION_H
#define DOMICILE_WIRE_ENCRYPTION_H

#include "base/codec.h"
#include "base/status.h"

enum rotation_kind { ROTATE_OUTER = 1, ROTATE_DATA = 2 };

struct rotation_request {
	uint8_t kind;	 /* enum rotation_kind */
	uint64_t policy; /* Its ID; 0 for all keys of the node. */
};

void rotation_request_encode(const struct rotation_request *request, struct packer *packer);
bool rotation_request_decode(struct bytes bytes, struct rotation_request *request) MUST;

#endif
