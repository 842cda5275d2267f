/* Keeps `feed read` from appending to half a line, which a full disk, a kill or a power cut can leave in its file. */
#ifndef DOMICILE_TOOLS_FEED_TORN_LINE_H
#define DOMICILE_TOOLS_FEED_TORN_LINE_H

#include <stdbool.h>
#include <sys/types.h>

/* A descriptor for reading standard output's file, which stays open while events are written. -1 if there is none. */
int torn_line_open(void);
/* Removes an unfinished event at the end of that file, and ends any other unfinished line. False: see errno. */
bool torn_line_repair(int file);
/* Removes the `size` bytes that this process appended at `begin`, unless another process has written or may write. */
void torn_line_undo(int file, off_t begin, size_t size);

#endif
