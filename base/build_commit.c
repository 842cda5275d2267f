/* The commit of programs that do not link the generated definition, such as tests. Nothing else may be defined here:
 * the linker must have no other reason to take this file from the archive. */
#include "base/build_commit.h"

const char build_commit[] = "unknown";
