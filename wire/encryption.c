/* See encryption.h. */
#include "wire/encryption.h"

static void request_codec(struct codec codec, struct rotation_request *request)
{
	CODEC_CLEAR(codec, request);
	codec_u8(codec, &request->kind);
	codec_u64(codec, &request->policy);
	CODEC_CHECK(codec, request->kind == ROTATE_OUTER || request->kind == ROTATE_DATA);
}
CODEC_ENCODER(rotation_request_encode, request_codec, struct rotation_request)
CODEC_PARSER(rotation_request_decode, request_codec, struct rotation_request)
