/* server/http/files.c: `/`: the console, when it is built in; else a page that says how it comes there. Browsers keep
 * files and ask by their tag whether they are still the same. No file may load anything from elsewhere, nor be framed.
 */
#include "server/http/files.h"

#include <stdio.h>
#include <string.h>

#include "server/http/http_internal.h"
#include "server/http/preconditions.h"

static const char rules[] = "default-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'";
static const char absent[] = "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\"><title>domiciled</title>\n"
			     "<h1>A node of a Domicile cluster</h1>\n"
			     "<p>This build has no console. To include it, install Node.js and run <code>make "
			     "console</code>, then <code>make</code>.</p>\n"
			     "<ul><li><a href=\"/v1/status\">/v1/status</a><li><a href=\"/v1/map\">/v1/map</a>"
			     "<li><a href=\"/metrics\">/metrics</a><li><a href=\"/readyz?verbose\">/readyz</a></ul>\n";

static const struct http_file *file_of(struct bytes path)
{
	if (bytes_equal(path, bytes_text("/")))
		path = bytes_text("/index.html");
	for (size_t i = 0; i < http_file_count; i++) {
		if (bytes_equal(path, bytes_text(http_files[i].path)))
			return &http_files[i];
	}
	return NULL;
}

void files_show(struct http *http, struct visit *visit, const struct http_request *request)
{
	const struct http_file *file = file_of(request->path);
	bool zipped =
		file != NULL && file->zip_begin != NULL && http_lists(http_field(request, "Accept-Encoding"), "gzip");

	if (file == NULL && !(http_file_count == 0 && bytes_equal(request->path, bytes_text("/")))) {
		http_refuse(http, visit, 404, "DOM-H001", "path not found",
			"it is neither an API route nor a console file", "docs/guides/http.md lists the paths");
		return;
	}
	visit_field(visit, "Content-Security-Policy", rules);
	visit_field(visit, "Referrer-Policy", "no-referrer");
	if (file == NULL) {
		http_answer(http, visit, 200, "text/html; charset=utf-8", buffer_copy(bytes_text(absent)));
		return;
	}
	/* A strong tag identifies one representation, so the compressed file has its own. */
	char etag[64];
	snprintf(etag, sizeof(etag), "\"%s%s", zipped ? "gzip-" : "", file->etag + 1);
	const unsigned unmet = preconditions_evaluate(request, etag);
	visit_field(visit, "Cache-Control", "no-cache"); /* kept, and asked about */
	visit_field(visit, "ETag", etag);
	visit_field(visit, "Vary", "Accept-Encoding");
	if (unmet != 0) {
		http_answer(http, visit, unmet, NULL, NULL);
		return;
	}
	if (zipped)
		visit_field(visit, "Content-Encoding", "gzip");
	http_answer(http, visit, 200, file->type,
		buffer_copy(zipped ? bytes_of(file->zip_begin, (size_t)(file->zip_end - file->zip_begin))
				   : bytes_of(file->begin, (size_t)(file->end - file->begin))));
}
