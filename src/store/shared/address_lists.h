/*
 * address_lists.h - the check hooks of paxoskv.peers, paxoskv.listen and paxoskv.join.  settings.h has their parsed values.
 */
#ifndef PAXOSKV_SHARED_ADDRESS_LISTS_H
#define PAXOSKV_SHARED_ADDRESS_LISTS_H

#include "postgres.h"

#include "utils/guc.h"

extern bool address_list_check_peers(char **newval, void **extra, GucSource source);
extern bool address_list_check_listen(char **newval, void **extra, GucSource source);
extern bool address_list_check_join(char **newval, void **extra, GucSource source);

#endif /* PAXOSKV_SHARED_ADDRESS_LISTS_H */
