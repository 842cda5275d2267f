/* Says when DNS is why a node cannot be reached, for the messages of failed calls. Runs on the client's loop. */
#ifndef DOMICILE_CLIENT_DNS_FAULT_H
#define DOMICILE_CLIENT_DNS_FAULT_H

#include "client/client_internal.h"
#include "policy/map/outage.h"

/* Each returns a reason that is valid until the loop runs again, or NULL if DNS is not known to be at fault. */
const char *dns_fault_of_node(struct dom_client *client, uint64_t node); /* Node 0 stands for the seeds. */
const char *dns_fault_of_group(struct dom_client *client, struct outage_group group);

bool dns_seed_is_waiting(struct dom_client *client); /* The dial to a seed has nothing to do but wait for DNS. */

#endif
