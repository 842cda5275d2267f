/* Why this side refused the certificate of the other side of a connection, as read from the reason for its closing. */
#ifndef DOMICILE_WIRE_CERTIFICATE_FAULT_H
#define DOMICILE_WIRE_CERTIFICATE_FAULT_H

#define TLS_CERTIFICATE_REFUSED "certificate refused: "		     /* Starts the reason of a failed handshake. */
#define TLS_CERTIFICATE_EXPIRED "the peer's certificate has expired" /* Closes an established connection. */

enum certificate_fault {
	CERTIFICATE_FAULT_NONE, /* The connection closed for another reason. */
	CERTIFICATE_FAULT_EXPIRED,
	CERTIFICATE_FAULT_NOT_YET_VALID,
	CERTIFICATE_FAULT_OTHER,
};

enum certificate_fault certificate_fault_of(const char *why); /* `why` may have a prefix, such as an address. */

#endif
