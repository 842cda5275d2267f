/* dombench large: streams a value in and out, first alone and then while a second client sends small puts and gets at a
 * fixed rate. Prints the durations, the small requests' latency, and this process's extra memory, as JSON. */
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/prng.h"
#include "bench/bench.h"
#include "bench/run.h"

enum { MIB = 1 << 20, PIECE_SIZE = 256 << 10, PERIOD_US = 10000, SMALL_KEYS = 100, SAMPLES_MAX = 1 << 20 };
enum { WARMUP_S = 3 }; /* A new cluster is still writing its files, which would raise the idle p99. */
enum phase {
	PHASE_WARMUP,
	PHASE_IDLE,
	PHASE_UPLOAD_ALONE,
	PHASE_UPLOAD,
	PHASE_DOWNLOAD_ALONE,
	PHASE_DOWNLOAD,
	PHASE_END,
};

struct sample {
	uint64_t sent_ns;
	_Atomic uint32_t us; /* 0 until it is answered; UINT32_MAX if it failed. */
	enum phase phase;
};

struct small_load {
	dom_client *client;
	_Atomic enum phase phase;
	struct sample *samples; /* Even ones are puts, odd ones gets. */
	size_t count;
};

static const char about[] = "dombench large: stream a large value, and measure small operations meanwhile";

static bool is_alone(enum phase phase)
{
	return phase == PHASE_UPLOAD_ALONE || phase == PHASE_DOWNLOAD_ALONE;
}

static void sleep_until(uint64_t due_ns)
{
	const uint64_t now_ns = clock_boot_ns();

	if (due_ns > now_ns)
		usleep((useconds_t)((due_ns - now_ns) / 1000));
}

static void on_answer(dom_call *call, void *arg)
{
	struct sample *sample = arg;

	sample->us = dom_call_status(call) <= DOM_NOT_FOUND ? (uint32_t)((clock_boot_ns() - sample->sent_ns) / 1000 + 1)
							    : UINT32_MAX;
	dom_call_free(call);
}

/* An open loop, so that a stall delays many samples and not one. */
static void *send_small(void *arg)
{
	static const char value[128];
	struct small_load *load = arg;

	for (uint64_t due_ns = clock_boot_ns(); load->count < SAMPLES_MAX; due_ns += (uint64_t)PERIOD_US * 1000) {
		sleep_until(due_ns);
		const enum phase phase = load->phase;
		if (phase == PHASE_END)
			break;
		if (is_alone(phase))
			continue;
		struct sample *sample = &load->samples[load->count];
		char text[32];
		const int size = snprintf(text, sizeof(text), "bench/small/%zu", load->count * 7 / 2 % SMALL_KEYS);
		const dom_bytes key = { text, (size_t)size };

		sample->phase = phase;
		sample->sent_ns = clock_boot_ns();
		dom_call *call = load->count % 2 == 0
					 ? dom_put(load->client, key, (dom_bytes){ value, sizeof(value) }, NULL)
					 : dom_get(load->client, key, NULL);
		if (call == NULL)
			abort();
		dom_call_on_done(call, on_answer, sample);
		load->count++;
	}
	for (size_t i = 0; i < load->count; i++)
		while (load->samples[i].us == 0)
			usleep(PERIOD_US);
	return NULL;
}

static int compare_us(const void *a, const void *b)
{
	return (*(const uint32_t *)a > *(const uint32_t *)b) - (*(const uint32_t *)a < *(const uint32_t *)b);
}

static json_int_t percentile_us(const struct small_load *load, enum phase phase, size_t first, size_t percent)
{
	static uint32_t us[SAMPLES_MAX];
	size_t count = 0;

	for (size_t i = first; i < load->count; i += 2)
		if (load->samples[i].phase == phase)
			us[count++] = load->samples[i].us;
	qsort(us, count, sizeof(*us), compare_us);
	return count > 0 ? us[count * percent / 100] : 0;
}

/* Frees the call. */
static bool succeeds(dom_call *call)
{
	const bool good = call != NULL && dom_call_wait(call) == DOM_OK;

	if (!good)
		fprintf(stderr, "dombench: %s\n", call != NULL ? dom_call_message(call) : "out of memory");
	dom_call_free(call);
	return good;
}

/* Incompressible, and a function of the piece's number. */
static dom_bytes piece_at(uint64_t number)
{
	static uint64_t words[PIECE_SIZE / sizeof(uint64_t)];
	struct prng prng;

	prng_seed(&prng, number);
	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
		words[i] = prng_next(&prng);
	return (dom_bytes){ words, sizeof(words) };
}

static bool upload(dom_client *client, dom_bytes key, uint64_t pieces)
{
	dom_upload *stream = dom_upload_new(client, key, NULL);
	bool good = stream != NULL;

	for (uint64_t i = 0; good && i < pieces; i++)
		good = succeeds(dom_upload_write(stream, piece_at(i)));
	return stream != NULL && succeeds(good ? dom_upload_commit(stream) : dom_upload_abort(stream)) && good;
}

static bool piece_matches(dom_download *stream, uint64_t number)
{
	const dom_bytes expected = piece_at(number);

	for (size_t at = 0; at < expected.size;) {
		dom_call *call = dom_download_read(stream, number * PIECE_SIZE + at, DOM_TO_END);

		if (call == NULL || dom_call_wait(call) != DOM_OK)
			return succeeds(call);
		const dom_bytes got = dom_call_value(call, 0);
		const bool same = got.size > 0 && got.size <= expected.size - at &&
				  memcmp(got.data, (const uint8_t *)expected.data + at, got.size) == 0;

		at += got.size;
		dom_call_free(call);
		if (!same) {
			fputs("dombench: the value came back changed\n", stderr);
			return false;
		}
	}
	return true;
}

static bool download(dom_client *client, dom_bytes key, uint64_t pieces)
{
	dom_download *stream = dom_download_new(client, key, NULL);
	bool good = stream != NULL;

	for (uint64_t i = 0; good && i < pieces; i++)
		good = piece_matches(stream, i);
	dom_download_free(stream);
	return good;
}

static double peak_mib(void)
{
	struct rusage usage;

	return getrusage(RUSAGE_SELF, &usage) == 0 ? (double)usage.ru_maxrss / 1024 : 0;
}

static int measure(dom_client *client, struct small_load *load, uint64_t mib, uint64_t idle_s)
{
	static const char *const names[] = {
		[PHASE_IDLE] = "idle", "upload_alone", "upload", "download_alone", "download"
	};
	/* Two keys, so that no phase includes the collection of a replaced value. */
	static const dom_bytes keys[] = { { "bench/large", 11 }, { "bench/alone", 11 } };
	uint64_t begin_ns[PHASE_END + 1];
	pthread_t thread;
	bool good = true;

	if (pthread_create(&thread, NULL, send_small, load) != 0)
		return RUN_CHECK_FAILED;
	sleep(WARMUP_S);
	const double before_mib = peak_mib();
	for (enum phase phase = PHASE_IDLE; phase <= PHASE_END; phase++) {
		begin_ns[phase] = clock_boot_ns();
		load->phase = phase;
		if (phase == PHASE_IDLE)
			sleep((unsigned)idle_s);
		else if (phase != PHASE_END && good)
			good = (phase <= PHASE_UPLOAD ? upload : download)(
				client, keys[is_alone(phase)], mib * (MIB / PIECE_SIZE));
	}
	pthread_join(thread, NULL);
	json_t *result = json_pack("{sIsf}", "mib", (json_int_t)mib, "client_extra_mib", peak_mib() - before_mib);
	for (enum phase phase = PHASE_IDLE; phase < PHASE_END; phase++)
		json_object_set_new(result, names[phase],
			json_pack("{sfsIsIsIsI}", "seconds", (double)(begin_ns[phase + 1] - begin_ns[phase]) / 1e9,
				"put_p50_us", percentile_us(load, phase, 0, 50), "get_p50_us",
				percentile_us(load, phase, 1, 50), "put_p99_us", percentile_us(load, phase, 0, 99),
				"get_p99_us", percentile_us(load, phase, 1, 99)));
	good = good && json_dumpf(result, stdout, JSON_COMPACT) == 0 && puts("") >= 0;
	json_decref(result);
	return good ? 0 : RUN_CHECK_FAILED;
}

int bench_large(int argc, char **argv)
{
	static struct sample samples[SAMPLES_MAX];
	struct run_flags run = RUN_FLAGS;
	struct small_load load = { .samples = samples };
	uint64_t mib = 512, idle_s = 10;
	dom_client *client;
	const struct flag flags[] = {
		FLAG_TEXT("endpoint", &run.load.endpoints, "seed nodes as HOST:PORT[,...] (default DOMCTL_ENDPOINT)"),
		FLAG_TEXT("certs", &run.load.certs, "certificate directory (default DOMCTL_CERTS)"),
		FLAG_TEXT("as-region", &run.load.region, "connect with client-REGION.crt (default DOMCTL_AS_REGION)"),
		FLAG_NUMBER("mib", &mib, 2, 5120, "size of the value in MiB (default 512)"),
		FLAG_NUMBER("idle", &idle_s, 1, 100, "seconds of small operations alone (default 10)"),
	};
	const int count = flags_parse(argc, argv, about, flags, sizeof(flags) / sizeof(flags[0]));

	if (count > 0)
		fputs("dombench: large takes no arguments\n", stderr);
	if (count != 0)
		return count == -1 ? 0 : 2;
	if (!run_flags_complete(&run))
		return 2;
	run.load.depth = 4096;
	int code = load_connect(&run.load, NULL, &client);
	if (code != 0)
		return code;
	code = load_connect(&run.load, NULL, &load.client);
	if (code == 0) {
		code = measure(client, &load, mib, idle_s);
		dom_close(load.client);
	}
	dom_close(client);
	return code;
}
