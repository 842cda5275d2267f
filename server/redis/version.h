/* The Redis version whose replies clients may expect. */
#ifndef DOMICILE_SERVER_REDIS_VERSION_H
#define DOMICILE_SERVER_REDIS_VERSION_H

#define REDIS_VERSION	     "7.2.4"
#define REDIS_VERSION_NUMBER 0x070204

#endif
