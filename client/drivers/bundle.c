/* Debian compiles its static libevent for executables, so that code cannot reach libc's `stderr` from a shared object.
 * mk/drivers.mk redirects the references to this copy. */
#include <stdio.h>

FILE *bundled_stderr;

__attribute__((constructor)) static void copy_stderr(void)
{
	bundled_stderr = stderr;
}
