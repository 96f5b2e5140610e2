/*
 * physical_files.h - the files in a data directory through which paxosctl and a server in physical mode communicate.
 */
#ifndef PAXOSKV_BASE_PHYSICAL_FILES_H
#define PAXOSKV_BASE_PHYSICAL_FILES_H

/* U20: permits replacing data that is not the cluster's. */
#define REPLACE_SIGNAL_FILE "paxoskv_replace.signal"
/* U29: at its next start, the server forgets its cluster.  It then forms or joins another, as its configuration says. */
#define RESET_SIGNAL_FILE "paxoskv_reset.signal"
/* U29: "paxosctl upgrade" has this file while the new cluster forms, which then keeps the leases.  Backups skip its name. */
#define UPGRADED_FILE "pgsql_tmp_upgraded"
/* At its next start, a standby keeps settings that are lower than the primary's, and accepts no connections until it is promoted. */
#define LOWER_SIGNAL_FILE "paxoskv_lower.signal"
/* PostgreSQL's default for max_wal_senders and max_replication_slots.  A standby needs one sender, and two and a slot while it clones. */
#define SENDERS_AND_SLOTS_MIN 10
/* U26: the server creates this when it begins an archive recovery, and runs without paxoskv while it exists. */
#define RESTORED_FILE "paxoskv_restored"
/* U32: while a line of postgresql.auto.conf includes this file, the server cannot run without physical mode. */
#define MEMBER_FILE "paxoskv/pgsql_tmp_physical/member.conf"
#define MEMBER_INCLUDE "include_if_exists '" MEMBER_FILE "'\n"

#endif /* PAXOSKV_BASE_PHYSICAL_FILES_H */
