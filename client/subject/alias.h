/* What the rest of the library needs of aliases. See docs/internals/aliases.md. */
#ifndef DOMICILE_CLIENT_ALIAS_H
#define DOMICILE_CLIENT_ALIAS_H

#include "client/client_internal.h"

/* Sets *why unless the result is DOM_OK. */
enum dom_status alias_check_text(dom_bytes alias, const char **why);
enum dom_status alias_check_subject(dom_bytes subject, const char **why);
/* The name of the subject that has this key, by the newest map; the key itself if it has none. Any thread. */
struct bytes alias_subject_name(dom_client *client, dom_bytes key, uint8_t out[KEY_SIZE_MAX]);
/* Makes the rows of a reply to OPERATION_ALIAS_LIST the call's, with the aliases as their keys. */
enum status alias_keep_page(struct dom_call *call, const struct message_reply *reply) MUST;

#endif
