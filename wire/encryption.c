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

bool rotation_request_decode(struct bytes bytes, struct rotation_request *request)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	request_codec(codec_reader(&unpacker), request);
	return unpack_end(&unpacker);
}
