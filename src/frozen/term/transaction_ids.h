/*
 * transaction_ids.h - keeps transaction IDs from going back when the primary changes (M49).
 */
#ifndef PAXOSKV_SERVING_TERM_TRANSACTION_IDS_H
#define PAXOSKV_SERVING_TERM_TRANSACTION_IDS_H

#include "postgres.h"

/* For the term keeper, outside a transaction: moves this node's counter toward the ceiling, unless the node serves as the primary. */
extern void xids_keep_pace(void);
/* Returns why that will take a while, or NULL.  Any process may ask. */
extern const char *xids_obstacle(void);

#endif /* PAXOSKV_SERVING_TERM_TRANSACTION_IDS_H */
