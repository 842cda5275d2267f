/* wire/trace.c: see wire/trace.h. "00-" 32 digits "-" 16 digits "-" 2 digits; a later version may say more behind that.
 */
#include "wire/trace.h"

#include "base/text.h"

enum { ID_AT = 3, SPAN_AT = 36, FLAGS_AT = 53, FLAG_SAMPLED = 1 };

/* Digits in lower case, so many bytes of them. */
static bool hex_at(struct bytes text, size_t at, size_t size, uint8_t *out)
{
	struct bytes digits = bytes_of((const char *)text.data + at, 2 * size);
	size_t got;
	for (size_t i = 0; i < digits.size; i++)
		if (((const char *)digits.data)[i] >= 'A' && ((const char *)digits.data)[i] <= 'F')
			return false;
	return hex_decode(out, size, digits, &got) && got == size;
}

static uint64_t big_endian(const uint8_t bytes[8])
{
	uint64_t value = 0;
	for (unsigned i = 0; i < 8; i++)
		value = value << 8 | bytes[i];
	return value;
}

bool trace_parse(struct bytes traceparent, struct trace_context *trace)
{
	const char *text = traceparent.data;
	uint8_t version, flags, id[16], span[8];
	*trace = (struct trace_context){ .span = 0 };
	if (traceparent.size < TRACEPARENT_SIZE || text[ID_AT - 1] != '-' || text[SPAN_AT - 1] != '-' ||
		text[FLAGS_AT - 1] != '-' || !hex_at(traceparent, 0, 1, &version) || version == 0xff ||
		!hex_at(traceparent, ID_AT, sizeof(id), id) || !hex_at(traceparent, SPAN_AT, sizeof(span), span) ||
		!hex_at(traceparent, FLAGS_AT, 1, &flags))
		return false;
	if (traceparent.size > TRACEPARENT_SIZE && (version == 0 || text[TRACEPARENT_SIZE] != '-'))
		return false;
	struct trace_context read = { { big_endian(id), big_endian(id + 8) }, big_endian(span) };
	if (!trace_is_recorded(&read) || read.span == 0)
		return false;
	if (flags & FLAG_SAMPLED)
		*trace = read;
	return true;
}
