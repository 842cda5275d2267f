/* Opens a logged-in session on the token that a PKCS #11 URI (RFC 7512) names. Internal to this folder.
 *
 * A module is initialized for one session and finalized after it, so that no cached login or object outlives a
 * revocation. Its sessions therefore take turns. It stays loaded until the process ends. */
#ifndef DOMICILE_SERVER_DAEMON_KEY_SERVICE_PKCS11_TOKEN_H
#define DOMICILE_SERVER_DAEMON_KEY_SERVICE_PKCS11_TOKEN_H

#include <p11-kit/uri.h>

#include "server/daemon/encryption/call.h"

struct token_session {
	P11KitUri *uri;
	struct token_module *module; /* Locked, if not NULL. */
	CK_FUNCTION_LIST *api;	     /* Initialized, if not NULL. */
	CK_SESSION_HANDLE handle;
};

/* Close the session also after a failure. */
enum status token_session_open(struct key_call *call, struct token_session *session) MUST;
void token_session_close(struct token_session *session);

/* Sets the error. DENIED for the results that are about the PIN or the key, and otherwise CANNOT_CONNECT. */
enum status token_fail(struct key_call *call, const char *step, CK_RV result);

#endif
