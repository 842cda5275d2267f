/* PEM files as `cat`, Vault and Windows leave them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "tests/unit/wire/authority.h"
#include "wire/pem.h"
#include "wire/revocations.h"
#include "wire/tls.h"

#define BLOCK "-----BEGIN X-----\nAA==\n-----END X-----"

static struct cast cast;

static int set_up(void **state)
{
	(void)state;
	cast_begin(&cast);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	cast_end(&cast);
	return 0;
}

static void shell(const char *command)
{
	char line[400];
	snprintf(line, sizeof(line), "cd %s && %s", authority_directory, command);
	assert_int_equal(system(line), 0); /* NOLINT(cert-env33-c): the commands are this file's own. */
}

static void assert_normalized(struct bytes text, const char *expected)
{
	struct buffer *result = pem_normalize(text);
	assert_int_equal(result->size, strlen(expected));
	assert_memory_equal(result->data, expected, result->size);
	buffer_unref(result);
}

static void markers_get_their_own_lines(void **state)
{
	(void)state;
	assert_normalized(bytes_text(""), "");
	assert_normalized(bytes_text(BLOCK "\n\n" BLOCK "\n"), BLOCK "\n\n" BLOCK "\n");
	assert_normalized(bytes_text(BLOCK BLOCK), BLOCK "\n" BLOCK "\n");
	assert_normalized(bytes_text(BLOCK " " BLOCK " \n"), BLOCK "\n" BLOCK "\n");
	assert_normalized(bytes_text(BLOCK "subject=x\n"), BLOCK "\nsubject=x\n");
	assert_normalized(bytes_text("\xef\xbb\xbf" BLOCK "\xef\xbb\xbf" BLOCK), BLOCK "\n" BLOCK "\n");
	assert_normalized(bytes_text("a\r\nb\rc"), "a\nb\nc\n");
	assert_normalized(bytes_of("\xff\xfez\0\r\0\n\0", 8), "z\n");
	assert_normalized(bytes_text("# " BLOCK "\n"), "# " BLOCK "\n");
	assert_normalized(bytes_text("-----END X--"), "-----END X--\n");
}

static enum status open_context(const char *certificate, const char *key, const char *cas)
{
	struct tls_context *context;
	const char *why;
	enum status status = tls_context_new(authority_path(certificate, ".pem"), authority_path(key, ".pem"),
		authority_path(cas, ".pem"), &context, &why);
	if (status != STATUS_OK)
		return status;
	assert_int_equal(sk_X509_OBJECT_num(X509_STORE_get0_objects(tls_context_store(context))), 3);
	status = tls_context_check(context, NULL, &why);
	tls_context_free(context);
	return status;
}

static void joined_files_make_a_context(void **state)
{
	(void)state;
	shell("perl -0pe 's/-\\n-/--/g' cas.pem >joined.pem");
	shell("cat us-n1.crt cas.pem us-n1.key | perl -0pe 's/-\\n-/--/g; chomp' >all.pem");
	assert_int_equal(open_context("all", "all", "joined"), STATUS_OK);
	shell("head -c -40 joined.pem >torn.pem");
	assert_int_equal(open_context("all", "all", "torn"), STATUS_NOT_FOUND);
	shell("cp us-n1.key keyonly.pem");
	assert_int_equal(open_context("all", "all", "keyonly"), STATUS_NOT_FOUND);
}

static void joined_crls_are_all_read(void **state)
{
	(void)state;
	struct revocations *lists;
	const char *why;
	list_write(&cast.eu, "list", "w", &(struct list_form){ .number = 1, .revoked = { "eu-n1" } });
	list_write(&cast.us, "list", "a", &(struct list_form){ .number = 1, .revoked = { "us-n1" } });
	shell("perl -0pi -e 's/-\\n-/--/g' list.pem");
	assert_int_equal(revocations_read(authority_path("list", ".pem"), &lists, &why), STATUS_OK);
	assert_int_equal(revocations_count(lists), 2);
	revocations_unref(lists);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(markers_get_their_own_lines),
		cmocka_unit_test(joined_files_make_a_context),
		cmocka_unit_test(joined_crls_are_all_read),
	};
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
