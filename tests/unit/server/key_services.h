/* Key services in a temporary directory, which is the working directory. After cmocka.h. */
#ifndef DOMICILE_TESTS_KEY_SERVICES_H
#define DOMICILE_TESTS_KEY_SERVICES_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "server/daemon/encryption/key_services.h"

static const struct cipher_secret secret = { "a root key of thirty-two bytes." };
static char directory[64];
static struct encryption_config config;
static atomic_bool stopping;
static struct key_services *services;
static struct wrapped_secret wrapped;
static struct key_error error;

static inline int run_shell(const char *command)
{
	return system(command); /* NOLINT(cert-env33-c): the tests write every command. */
}

static inline void use_timeout(uint32_t timeout_ms)
{
	key_services_free(services);
	services = key_services_new(&config, timeout_ms, &stopping);
	assert_non_null(services);
}

static inline int set_up(void **state)
{
	(void)state;
	snprintf(directory, sizeof(directory), "/tmp/domicile-keys-XXXXXX");
	assert_non_null(mkdtemp(directory));
	memset(&config, 0, sizeof(config));
	stopping = false;
	use_timeout(6 * KEY_CALL_TIMEOUT_MS);
	umask(077);
	return chdir(directory);
}

static inline int tear_down(void **state)
{
	char command[128];

	(void)state;
	key_services_free(services);
	services = NULL;
	snprintf(command, sizeof(command), "rm -r %s", directory);
	return chdir("/") || run_shell(command);
}

static inline void write_file(const char *path, struct bytes content)
{
	FILE *file = fopen(path, "w");

	assert_non_null(file);
	assert_int_equal(fwrite(content.data, 1, content.size, file), content.size);
	assert_int_equal(fclose(file), 0);
}

static inline enum status wrap(const char *name)
{
	const struct key_service service = key_services_settings(services).service;

	return service.wrap(service.arg, name, &secret, &wrapped, &error);
}

static inline enum status unwrap(const char *name)
{
	const struct key_service service = key_services_settings(services).service;
	struct cipher_secret unwrapped;
	const enum status status = service.unwrap(service.arg, name, &wrapped, &unwrapped, &error);

	if (status == STATUS_OK)
		assert_memory_equal(&unwrapped, &secret, sizeof(secret));
	return status;
}

static inline void expect(enum status status, enum status wanted, const char *words)
{
	if (status != wanted || (status != STATUS_OK && !strstr(error.text, words)))
		fail_msg("status %d, \"%s\"; wanted %d, \"%s\"", status, error.text, wanted, words);
}

#define KEY_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

#endif
