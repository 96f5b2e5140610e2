/*
 * packet_filter.c - drops a TCP socket's packets with a socket filter.
 */
#include "packet_filter.h"

#include <linux/filter.h>
#include <net/if.h>
#include <sched.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

static int set_filter(int fd, bool drop)
{
	struct sock_filter nothing = BPF_STMT(BPF_RET | BPF_K, 0);
	struct sock_fprog program = {1, &nothing};

	return setsockopt(fd, SOL_SOCKET, drop ? SO_ATTACH_FILTER : SO_DETACH_FILTER, &program, sizeof(program));
}

void packet_filter_set(int fd, bool drop)
{
	(void) set_filter(fd, drop);
}

static bool filters_work(void)
{
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	bool works = set_filter(fd, true) == 0;

	close(fd);
	return works;
}

static bool enable_loopback(void)
{
	struct ifreq request = {.ifr_name = "lo", .ifr_flags = IFF_UP};
	int fd = socket(AF_INET, SOCK_DGRAM, 0);
	bool enabled = ioctl(fd, SIOCSIFFLAGS, &request) == 0;

	close(fd);
	return enabled;
}

bool packet_filter_init(void)
{
	if (filters_work() || (unshare(CLONE_NEWUSER | CLONE_NEWNET) == 0 && enable_loopback() && filters_work()))
		return true;
	printf("# skipped: socket filters need root or unprivileged user namespaces\n");
	return false;
}
