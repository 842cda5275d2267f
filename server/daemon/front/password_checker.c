/* See server/daemon/front/password_checker.h. */
#include "server/daemon/front/password_checker.h"

#include <assert.h>
#include <stdlib.h>

#include "base/hash_slots.h"
#include "base/list.h"
#include "base/random.h"
#include "server/daemon/thread/block_pool.h"

enum { RESULTS_MAX = 1 << 14, ATTEMPTS_MAX = 256 };

/* What is known about one stored hash. Secrets appear only as hashes under the checker's random key. */
struct result {
	struct hash_slot slot;
	struct hash128 secret; /* The right secret if `status` is OK, otherwise the last one that was tried. */
	bool known;
	enum status status;
};

struct attempt {
	struct list link;
	struct password_checker *checker;
	struct password_hash hash;
	enum status status;
	size_t size;
	uint8_t secret[PASSWORD_LENGTH_MAX];
};

struct password_checker {
	struct event_base *base;
	struct block_pool *pool; /* NULL until the first slow hash. */
	void (*finished)(void *arg);
	void *arg;
	struct list attempts; /* The first one is running. */
	bool stopping;
	uint8_t key[HASH_SECRET_SIZE];
	struct hash_slots results;
	uint64_t memory[HASH_SLOTS_SIZE(RESULTS_MAX, sizeof(struct result)) / sizeof(uint64_t)];
};

static struct result *result_of(struct password_checker *checker, const struct password_hash *hash)
{
	static_assert(sizeof(*hash) == sizeof(uint32_t) + PASSWORD_SALT_SIZE + PASSWORD_DIGEST_SIZE, "no padding");
	return hash_slots_take(&checker->results, hash_keyed(bytes_of(hash, sizeof(*hash)), checker->key));
}

static void remember(
	struct password_checker *checker, const struct password_hash *hash, struct bytes secret, enum status status)
{
	struct result *result = result_of(checker, hash);

	result->secret = hash_keyed(secret, checker->key);
	result->status = status;
	result->known = true;
}

static void attempt_free(struct attempt *attempt)
{
	list_remove(&attempt->link);
	password_wipe(attempt, sizeof(*attempt));
	free(attempt);
}

static void attempt_run(void *arg)
{
	struct attempt *attempt = arg;

	attempt->status = password_verify(&attempt->hash, bytes_of(attempt->secret, attempt->size));
}

static void attempt_done(void *arg)
{
	struct attempt *attempt = arg;
	struct password_checker *checker = attempt->checker;

	if (checker->stopping)
		return;
	remember(checker, &attempt->hash, bytes_of(attempt->secret, attempt->size), attempt->status);
	attempt_free(attempt);
	if (!list_empty(&checker->attempts))
		block_pool_run(checker->pool, attempt_run, attempt_done,
			LIST_ENTRY(list_first(&checker->attempts), struct attempt, link));
	checker->finished(checker->arg);
}

static enum status enqueue(struct password_checker *checker, const struct password_hash *hash, struct bytes secret)
{
	unsigned count = 0;

	for (struct list *link = checker->attempts.next; link != &checker->attempts; link = link->next) {
		if (memcmp(&LIST_ENTRY(link, struct attempt, link)->hash, hash, sizeof(*hash)) == 0 ||
			++count == ATTEMPTS_MAX)
			return STATUS_BUSY;
	}
	if (checker->pool == NULL && block_pool_new(checker->base, 1, &checker->pool) != STATUS_OK)
		return STATUS_NO_MEMORY;
	struct attempt *attempt = malloc(sizeof(*attempt));
	if (attempt == NULL)
		return STATUS_NO_MEMORY;
	*attempt = (struct attempt){ .checker = checker, .hash = *hash, .size = secret.size };
	memcpy(attempt->secret, secret.data, secret.size);
	list_init(&attempt->link);
	list_push_back(&checker->attempts, &attempt->link);
	if (count == 0)
		block_pool_run(checker->pool, attempt_run, attempt_done, attempt);
	return STATUS_BUSY;
}

enum status password_check(struct password_checker *checker, const struct password_hash *hash, struct bytes secret)
{
	if (secret.size < PASSWORD_LENGTH_MIN || secret.size > PASSWORD_LENGTH_MAX)
		return STATUS_DENIED;
	const struct result *result = result_of(checker, hash);
	if (result->known && hash128_equal(result->secret, hash_keyed(secret, checker->key)))
		return result->status;
	if (result->known && result->status == STATUS_OK)
		return STATUS_DENIED;
	if (hash->iterations > PASSWORD_ITERATIONS_RANDOM)
		return enqueue(checker, hash, secret);
	const enum status status = password_verify(hash, secret);
	if (status == STATUS_OK)
		remember(checker, hash, secret, status);
	return status;
}

struct password_checker *password_checker_new(struct event_base *base, void (*finished)(void *arg), void *arg)
{
	struct password_checker *checker = calloc(1, sizeof(*checker));

	if (checker == NULL || random_bytes(checker->key, sizeof(checker->key)) != STATUS_OK) {
		free(checker);
		return NULL;
	}
	checker->base = base;
	checker->finished = finished;
	checker->arg = arg;
	list_init(&checker->attempts);
	hash_slots_init(&checker->results, checker->memory, RESULTS_MAX, sizeof(struct result));
	return checker;
}

void password_checker_free(struct password_checker *checker)
{
	if (checker == NULL)
		return;
	checker->stopping = true;
	block_pool_free(checker->pool);
	LIST_EACH_SAFE(link, &checker->attempts)
	{
		attempt_free(LIST_ENTRY(link, struct attempt, link));
	}
	password_wipe(checker->key, sizeof(checker->key));
	free(checker);
}
