/* Moves every subject of a data set that has one key per subject, JOB_WINDOW at a time. */
#include <stdlib.h>
#include <string.h>

#include "bench/dataset/dataset.h"

enum { JOB_WINDOW = 1024, JOB_TIMEOUT_MS = 10 * 60 * 1000 };

/* Queues the moves or waits for them. Returns the number of calls that failed or ended in another home. */
static uint64_t for_each_subject(const struct dataset *dataset, dom_client *client, const char *policy, bool wait)
{
	dom_options options = DOM_OPTIONS;
	dom_call *window[JOB_WINDOW];
	char text[DATASET_KEY_MAX];
	uint64_t failed = 0;

	options.timeout_ms = wait ? JOB_TIMEOUT_MS : DATASET_BULK_TIMEOUT_MS;
	for (uint64_t sent = 0, done = 0; done < dataset->keys; done++) {
		for (; sent < dataset->keys && sent - done < JOB_WINDOW; sent++) {
			const dom_bytes name = dataset_key(dataset, sent, text);

			window[sent % JOB_WINDOW] = wait ? dom_subject_wait(client, name, &options)
							 : dom_subject_move(client, name, policy, &options);
			if (window[sent % JOB_WINDOW] == NULL)
				abort();
		}
		dom_call *call = window[done % JOB_WINDOW];
		const bool good =
			dom_call_wait(call) == DOM_OK && (!wait || strcmp(dom_call_home(call, 0), policy) == 0);

		if (!good && failed++ == 0)
			fprintf(stderr, "dombench: subject %" PRIu64 " in '%s': %s %s\n", done, dom_call_home(call, 0),
				dom_status_name(dom_call_status(call)), dom_call_message(call));
		dom_call_free(call);
	}
	return failed;
}

int dataset_move(const struct dataset *dataset, dom_client *client, const char *policy, bool wait)
{
	printf("{\"failed\":%" PRIu64 "}\n", for_each_subject(dataset, client, policy, wait));
	return 0;
}
