/*
 * packet_filter.h - makes a TCP socket drop all incoming packets, as a firewall or a pulled cable would.
 */
#ifndef PACKET_FILTER_H
#define PACKET_FILTER_H

#include <stdbool.h>

/*
 * Call this first in main().  Recent kernels allow filters on TCP sockets only with CAP_NET_ADMIN, so an unprivileged process moves
 * into a private network namespace, where it has that capability.  Returns false, and says why, if that is not allowed either.
 */
bool packet_filter_init(void);

/* Does nothing if the descriptor is not a socket. */
void packet_filter_set(int fd, bool drop);

#endif /* PACKET_FILTER_H */
