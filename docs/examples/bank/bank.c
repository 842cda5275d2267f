/* Moves money between two accounts, exactly once, wherever they are stored.
 *
 *     cc -o bank bank.c $(pkg-config --cflags --libs domicile)
 *     ./bank HOST:PORT[,...] CA_FILE CERT_FILE KEY_FILE FROM TO CENTS TRANSFER_ID
 *
 * Exit code: 0 if the transfer is booked, now or earlier; 100 if FROM lacks the money; 2 for incorrect usage; otherwise
 * a dom_status. It is always safe to run again with the same TRANSFER_ID. */
#include <domicile.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { FROM, TO, RECORD, KEYS };
enum { INSUFFICIENT_FUNDS = 100, ATTEMPTS = 50 };

static dom_bytes from_string(const char *text)
{
	return (dom_bytes){ text, strlen(text) };
}

static long long balance_of(const dom_call *read, size_t row)
{
	const dom_bytes value = dom_call_value(read, row);
	char text[32] = "";

	if (value.size > 0 && value.size < sizeof(text))
		memcpy(text, value.data, value.size);
	return strtoll(text, NULL, 10);
}

static void put_number(dom_txn *txn, dom_bytes key, long long number)
{
	char text[32];

	snprintf(text, sizeof(text), "%lld", number);
	dom_txn_put(txn, key, from_string(text));
}

/* Commits only if none of the keys has changed since `read`. */
static int book(dom_client *client, const dom_bytes keys[KEYS], const dom_call *read, long long cents)
{
	if (dom_call_version(read, RECORD) != 0)
		return DOM_OK; /* An earlier attempt succeeded. */
	if (dom_call_version(read, FROM) == 0 || dom_call_version(read, TO) == 0)
		return DOM_NOT_FOUND;
	if (balance_of(read, FROM) < cents)
		return INSUFFICIENT_FUNDS;

	dom_txn *txn = dom_txn_new(client);
	if (txn == NULL)
		return DOM_NO_MEMORY;
	for (size_t i = 0; i < KEYS; i++)
		dom_txn_expect(txn, keys[i], dom_call_version(read, i));
	put_number(txn, keys[FROM], balance_of(read, FROM) - cents);
	put_number(txn, keys[TO], balance_of(read, TO) + cents);
	put_number(txn, keys[RECORD], cents);

	dom_call *commit = dom_txn_commit(txn, NULL);
	const enum dom_status status = commit != NULL ? dom_call_wait(commit) : DOM_NO_MEMORY;
	dom_call_free(commit);
	return (int)status;
}

static int try_transfer(dom_client *client, const dom_bytes keys[KEYS], long long cents)
{
	dom_call *read = dom_get_many(client, keys, KEYS, NULL);
	int result = (int)(read != NULL ? dom_call_wait(read) : DOM_NO_MEMORY);

	if (result == DOM_OK)
		result = book(client, keys, read, cents);
	dom_call_free(read);
	return result;
}

/* The transfer's record makes even an unknown outcome safe to retry. */
static bool should_retry(int result)
{
	return result == DOM_CONFLICT || result == DOM_UNKNOWN_OUTCOME ||
	       (result != INSUFFICIENT_FUNDS && dom_status_retryable((enum dom_status)result));
}

int main(int argc, char **argv)
{
	char record[512], *end = NULL;
	const long long cents = argc == 9 ? strtoll(argv[7], &end, 10) : 0;

	/* The record's key starts with the payer's, so it is stored under the same policy. */
	if (cents <= 0 || *end != '\0' || strcmp(argv[5], argv[6]) == 0 ||
		snprintf(record, sizeof(record), "%s/transfer/%s", argv[5], argv[8]) >= (int)sizeof(record)) {
		fputs("usage: bank HOST:PORT[,...] CA_FILE CERT_FILE KEY_FILE FROM TO CENTS TRANSFER_ID\n", stderr);
		return 2;
	}
	const dom_bytes keys[KEYS] = { from_string(argv[5]), from_string(argv[6]), from_string(record) };

	dom_connect_options options = DOM_CONNECT_OPTIONS;
	options.endpoints = argv[1];
	options.ca_file = argv[2];
	options.cert_file = argv[3];
	options.key_file = argv[4];
	dom_client *client = NULL;
	int result = (int)dom_connect(&options, &client);
	if (result != DOM_OK) {
		fprintf(stderr, "cannot connect: %s\n", dom_connect_message());
		return result;
	}

	result = try_transfer(client, keys, cents);
	for (int attempt = 1; attempt < ATTEMPTS && should_retry(result); attempt++)
		result = try_transfer(client, keys, cents);
	if (result != DOM_OK)
		fprintf(stderr, "transfer %s: %s\n", argv[8],
			result == INSUFFICIENT_FUNDS ? "insufficient funds" : dom_status_name((enum dom_status)result));
	dom_close(client);
	return result;
}
