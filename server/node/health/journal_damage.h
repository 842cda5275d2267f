/* Reports the journal's damage and its repair to damage.h, and has the replicas fetch the entries that the journal has
 * lost while the node ran. Event loop only. */
#ifndef DOMICILE_SERVER_NODE_HEALTH_JOURNAL_DAMAGE_H
#define DOMICILE_SERVER_NODE_HEALTH_JOURNAL_DAMAGE_H

struct node;

void journal_damage_tick(struct node *node);
/* The journal ends too early, as `evidence` shows. The replicas recover from their peers. */
void journal_damage_end_lost(struct node *node, const char *evidence);

#endif
