/* Takes the steps of bench/bench-round-trips through the C library. See bench/README.md. */
#ifndef DOMICILE_BENCH_DRIVERS_C_STEPS_H
#define DOMICILE_BENCH_DRIVERS_C_STEPS_H

/* Returns at the end of standard input, and exits with 1 if a step fails. */
void take_steps(const char *region);

#endif
