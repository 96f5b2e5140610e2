---
# The inventory group that contains the cluster's servers.  Each needs a unique, permanent paxoskv_node_id.
paxoskv_group: paxoskv
# The address and port at which the other nodes reach this one.
paxoskv_address: "{{ inventory_hostname }}"
paxoskv_port: 7432

# Whether the whole server is replicated, with all databases and roles.  A new cluster keeps the data of the server with the
# lowest paxoskv_node_id.  This cannot be changed later, or combined with paxoskv_archive_host or paxoskv_write_quorum.
paxoskv_physical: false
# In physical mode, the new servers whose existing databases may be DELETED, as a list or separated by commas.
# Otherwise the role adds only servers whose PostgreSQL instance it has just created.  This never affects a member.
paxoskv_discard_old: []
# In physical mode, whether this server is a witness, which stores only WAL; see docs/operating/witness.md.  Set it before the
# server's first run, and not on the one with the lowest paxoskv_node_id.  Unsetting it turns the server into a data node.
paxoskv_witness: false

# A server's zone, its preference as the leader, and whether it votes (false for a replica); see docs/operating/sites.md.
# An empty value leaves the option as it is.
paxoskv_zone: ""
paxoskv_preference: ""
paxoskv_voter: ""
# How many voters must store a write, or "majority".  If empty, it is left as it is.
paxoskv_write_quorum: ""

# The PostgreSQL major version.  If empty, the installed version is used, or else the distribution's default.
paxoskv_postgresql_version: ""
# The name of the PostgreSQL instance, as shown by pg_lsclusters.
paxoskv_postgresql_cluster: main

# The directory on the control node that holds the packages built by `make deb`.  If empty, paxoskv is installed from apt.
paxoskv_packages: ""

# Nodes with different cluster names reject each other, so the role refuses to change the name.  See "Renaming a cluster" in
# docs/operating/membership.md.
paxoskv_cluster_name: paxoskv
# The database that holds the store.  It is created if it does not exist.
paxoskv_database: postgres

# The nodes' shared secret.  If empty, the existing secret is kept, or one is generated.  To rotate it, run the role twice:
# first with "NEW\nOLD", then with "NEW".
paxoskv_secret: ""
paxoskv_secret_file: /etc/postgresql/paxoskv.secret

# TLS between nodes.  PostgreSQL must already have a certificate; a default Debian installation does.
paxoskv_tls: require

# Additional paxoskv settings (without the "paxoskv." prefix) and PostgreSQL settings.
paxoskv_settings: {}
paxoskv_postgresql_settings: {}

# Networks from which clients may connect, with TLS and a password.
paxoskv_clients: []
# In physical mode, the roles whose sessions every node relays to the primary ("+group" for a group's members).  An empty list
# means all roles except superusers.  The nodes must be able to reach each other's PostgreSQL port at paxoskv_address.
paxoskv_relay_roles: []

# The inventory name of the server that archives continuously, as the service paxoskv-archive.  If empty, none does.
paxoskv_archive_host: ""
paxoskv_archive_directory: /var/backups/paxoskv
# The time between base backups, and how far back a restore must be possible.
paxoskv_archive_backup_every: 1d
paxoskv_archive_retain: 7d

# Seconds to wait for the other nodes to be healthy before a restart, and for the restarted node to be available after it.
paxoskv_patience: 120

# In physical mode, seconds to wait before a restart for the application to close its connections to the node.
# If this exceeds the pool's maximum connection lifetime, no connection is broken.
paxoskv_drain_seconds: 60

# Whether to install newer PostgreSQL minor releases, and a newer paxoskv if it is installed from apt.
paxoskv_upgrade: false

# Whether an empty server may replace the member with the same ID.  Set this only if that member's disk is permanently lost.
paxoskv_replace_lost: false

# The initial members, such as "1=db1:7432,2=db2:7432,3=db3:7432", if each server runs the role on its own (deploy/cloud).
# If empty, they are taken from the inventory.
paxoskv_nodes: ""
