/* Starts a read of several keys. Any thread. */
#ifndef DOMICILE_CLIENT_TXN_GET_MANY_H
#define DOMICILE_CLIENT_TXN_GET_MANY_H

#include "client/domicile.h"

enum get_many_flag {
	GET_MANY_ONCE = 1 << 0,	    /* One round, so the rows may be of different instants. */
	GET_MANY_VERSIONS = 1 << 1, /* Without values, whatever their size. */
	GET_MANY_ABSENCES = 1 << 2, /* See client/txn/absence.h. */
};

dom_call *get_many_start(
	dom_client *client, const dom_bytes *keys, size_t count, const dom_options *options, unsigned flags);

#endif
