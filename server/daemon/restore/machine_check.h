/* Assertions over a restore's job (machine.h). Only the simulator calls them, after each step but the last. */
#ifndef DOMICILE_SERVER_DAEMON_RESTORE_MACHINE_CHECK_H
#define DOMICILE_SERVER_DAEMON_RESTORE_MACHINE_CHECK_H

struct restore_machine;

void restore_machine_check(const struct restore_machine *run);

#endif
