/* Writes a data set with one transaction per batch, DATASET_WINDOW at a time. */
#include <stdlib.h>

#include "bench/dataset/dataset.h"

static dom_call *commit_batch(const struct dataset *dataset, dom_client *client, uint64_t batch)
{
	dom_options options = DOM_OPTIONS;
	char text[DATASET_KEY_MAX];
	uint8_t value[DATASET_VALUE_SIZE];
	dom_txn *txn = dom_txn_new(client);
	if (txn == NULL)
		abort();
	for (unsigned i = 0; i < dataset_batch_size(dataset); i++) {
		uint64_t key = dataset_batch_key(dataset, batch, i);
		dom_txn_put(txn, dataset_key(dataset, key, text), dataset_value(key, DATASET_PRELOADED, value));
	}
	options.timeout_ms = DATASET_BULK_TIMEOUT_MS;
	dom_call *call = dom_txn_commit(txn, &options);
	if (call == NULL)
		abort();
	return call;
}

int dataset_preload(struct dataset *dataset, dom_client *client)
{
	const uint64_t batches = dataset->keys / dataset_batch_size(dataset);
	dom_call *window[DATASET_WINDOW];
	enum dom_status failure = DOM_OK;
	for (uint64_t sent = 0, done = 0; done < sent || (sent < batches && failure == DOM_OK); done++) {
		for (; sent < batches && sent - done < DATASET_WINDOW && failure == DOM_OK; sent++)
			window[sent % DATASET_WINDOW] = commit_batch(dataset, client, sent);
		dom_call *call = window[done % DATASET_WINDOW];
		enum dom_status status = dom_call_wait(call);
		if (status == DOM_OK) {
			dataset->versions[done] = dom_call_version(call, 0);
		} else if (failure == DOM_OK) {
			fprintf(stderr, "dombench: batch %" PRIu64 ": %s: %s\n", done, dom_status_name(status),
				dom_call_message(call));
			failure = status;
		}
		dom_call_free(call);
	}
	if (failure == DOM_OK)
		printf("{\"keys\":%" PRIu64 "}\n", dataset->keys);
	return (int)failure;
}
