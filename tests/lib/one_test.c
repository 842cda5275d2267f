/* tests/lib/one_test.c: in every program of unit tests: with UNIT_TEST=name (* and ? match) it runs no others. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

__attribute__((constructor)) static void choose_test(void)
{
	cmocka_set_test_filter(getenv("UNIT_TEST"));
}
