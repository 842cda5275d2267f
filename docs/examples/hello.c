/* Connects to a Domicile cluster, writes one key and reads it back.
 *
 *     cc -o hello hello.c $(pkg-config --cflags --libs domicile)
 *     ./hello 127.0.0.1:7470 cas.pem client.crt client.key
 *
 * The exit code is a dom_status, or 2 for incorrect usage. */
#include <domicile.h>
#include <stdio.h>
#include <string.h>

/* Keys and values are arbitrary bytes, without a terminating NUL. */
static dom_bytes from_string(const char *text)
{
	dom_bytes bytes = { text, strlen(text) };
	return bytes;
}

/* Every operation returns a call at once. This waits for its result and reports a failure. */
static enum dom_status wait_for(dom_call *call, const char *operation)
{
	if (call == NULL) {
		fprintf(stderr, "%s failed: out of memory\n", operation);
		return DOM_NO_MEMORY;
	}
	enum dom_status status = dom_call_wait(call);
	if (status != DOM_OK)
		fprintf(stderr, "%s failed: %s: %s\n", operation, dom_status_name(status), dom_call_message(call));
	return status;
}

/* The library retries until the timeout. After DOM_UNKNOWN_OUTCOME the write may still take effect, so check
 * dom_status_retryable() before you repeat it. */
static enum dom_status write_key(dom_client *client, const char *key, const char *value)
{
	dom_options options = DOM_OPTIONS;
	options.timeout_ms = 5000;

	dom_call *call = dom_put(client, from_string(key), from_string(value), &options);
	enum dom_status status = wait_for(call, "put");
	dom_call_free(call);
	return status;
}

static enum dom_status print_key(dom_client *client, const char *key)
{
	dom_call *call = dom_get(client, from_string(key), NULL); /* Reads are linearizable by default. */
	enum dom_status status = wait_for(call, "get");
	if (status == DOM_OK) {
		dom_bytes value = dom_call_value(call, 0); /* Valid until the call is freed. */
		fwrite(value.data, 1, value.size, stdout);
		putchar('\n');
	}
	dom_call_free(call);
	return status;
}

int main(int argc, char **argv)
{
	if (argc != 5) {
		fputs("usage: hello HOST:PORT[,HOST:PORT...] CA_FILE CERT_FILE KEY_FILE\n", stderr);
		return 2;
	}

	dom_connect_options options = DOM_CONNECT_OPTIONS;
	options.endpoints = argv[1];
	options.ca_file = argv[2];
	options.cert_file = argv[3]; /* Residency rules apply to the place in this certificate. */
	options.key_file = argv[4];

	dom_client *client = NULL;
	enum dom_status status = dom_connect(&options, &client);
	if (status != DOM_OK) {
		fprintf(stderr, "cannot connect: %s\n", dom_connect_message());
		return (int)status;
	}

	status = write_key(client, "hello/world", "it works");
	if (status == DOM_OK)
		status = print_key(client, "hello/world");
	dom_close(client);
	return (int)status;
}
