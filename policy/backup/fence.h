/* The time limit on which nodes and domctl agree in a key rotation; see docs/internals/backup.md. */
#ifndef DOMICILE_POLICY_BACKUP_FENCE_H
#define DOMICILE_POLICY_BACKUP_FENCE_H

/* A node that misses a rotation begins no write later than this after the fence. */
enum { BACKUP_RECHECK_S = 60 };

#endif
