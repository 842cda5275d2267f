/* server/daemon/process/help.h: what domiciled says of itself: --help and its manual pages, from the table of its own
 * flags and that of the configuration's keys (config/server.h). */
#ifndef DOMICILE_SERVER_HELP_H
#define DOMICILE_SERVER_HELP_H

void help_print(void);
int help_man(const char *page); /* as base/man.h says; NULL: the pages' names. The exit code */

#endif
