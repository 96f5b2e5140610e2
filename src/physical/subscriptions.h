/*
 * subscriptions.h - lets a subscription commit without waiting for a majority (U58).
 */
#ifndef PAXOSKV_PHYSICAL_SUBSCRIPTIONS_H
#define PAXOSKV_PHYSICAL_SUBSCRIPTIONS_H

#include "postgres.h"

#include "replication/walreceiver.h"

/* Wraps the function by which a subscription answers its publisher. */
extern void subscriptions_install(WalReceiverFunctionsType *functions);
/* Whether this process waits for the majority before that answer, instead of at each commit. */
extern bool subscription_defers_wait(void);

#endif /* PAXOSKV_PHYSICAL_SUBSCRIPTIONS_H */
