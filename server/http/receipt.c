/* POST /v1/receipt-check?name=NAME: verifies an erasure receipt as `domctl audit check` does, with the CAs that this
 * node trusts. The cluster stores no receipts, and this one is not kept either. */
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "client/erasure/receipt_verify.h"
#include "client/view/form.h"
#include "client/view/json.h"
#include "client/view/receipt_file.h"
#include "server/http/http_internal.h"
#include "wire/message.h"

static bool refuse_invalid(struct http *http, struct visit *visit, const char *why, const char *fix)
{
	http_refuse(http, visit, 422, "DOM-E002", "the receipt failed verification", why,
		fix != NULL ? fix : "get an unmodified copy of the receipt");
	return false;
}

/* False: the request was refused. */
static bool is_signed(struct http *http, struct visit *visit, const struct receipt *receipt)
{
	struct x509_st *cas[HTTP_CAS_MAX];
	const size_t count = http->sources.cas(http->sources.arg, cas);
	struct receipt_fault fault;
	char why[512];

	if (receipt_verify_signatures(receipt, cas, count, &fault))
		return true;
	char *who = form_encode(FORM_ESCAPE, fault.who);
	snprintf(why, sizeof(why), "%s %.300s: %s", fault.role, who != NULL ? who : "", fault.problem);
	free(who);
	return refuse_invalid(http, visit, why,
		fault.untrusted ? "if a CA was replaced since, run `domctl audit check` with the former CAs" : NULL);
}

static void check(struct http *http, struct visit *visit, json_t *file, struct bytes evidence, struct bytes name)
{
	struct receipt receipt = { 0 };

	if (receipt_decode(evidence, &receipt) != STATUS_OK) {
		refuse_invalid(http, visit, "its evidence is missing or malformed", NULL);
	} else if (!receipt_file_equals(file, receipt_render(&receipt, evidence))) {
		refuse_invalid(http, visit, "its fields differ from its signed evidence", NULL);
	} else if (!is_signed(http, visit, &receipt)) {
		return;
	} else if (!receipt_is_for(&receipt, name)) {
		http_refuse(http, visit, 422, "DOM-E003", "the receipt is valid, but for another name",
			"the hash in the receipt is not that of this name", "give exactly the name that was erased");
	} else {
		http_answer_json(http, visit, 200,
			json_envelope(RECEIPT_KIND, field_text(file, "cluster"), json_pack("[O]", file)));
	}
}

void receipt_serve(struct http *http, struct visit *visit, const struct http_request *request)
{
	uint8_t name[KEY_SIZE_MAX];
	size_t name_size, size = 0;

	if (!http_parameter(request, "name", name, sizeof(name), &name_size) || name_size == 0) {
		http_refuse(http, visit, 400, "DOM-K004", "invalid name",
			"the parameter `name` is missing, empty or malformed",
			"send ?name=NAME, percent-encoded, with at most 4 KiB");
		return;
	}
	json_t *body = json_loadb(request->body.data, request->body.size, JSON_REJECT_DUPLICATES, NULL);
	json_t *file = receipt_file_unwrap(body);
	const struct bytes text = bytes_text(field_text(file, "evidence"));
	uint8_t *evidence = malloc(text.size + 1);

	if (evidence == NULL)
		http_refuse(http, visit, 503, "DOM-Q004", "the node is busy", "it is out of memory", "try again");
	else if (text.size == 0)
		http_refuse(http, visit, 400, "DOM-H002", "the file is not a receipt",
			"it is not JSON, or has no field `evidence`", "send the file that --receipt wrote");
	else
		check(http, visit, file, bytes_of(evidence, base64_decode(evidence, text.size, text, &size) ? size : 0),
			bytes_of(name, name_size));
	free(evidence);
	json_decref(body);
}
