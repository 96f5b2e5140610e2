---
# The servers of one cluster are one group of the inventory.  Each needs a paxoskv_node_id of its own, which it keeps.
paxoskv_group: paxoskv
# Where the other nodes reach this one
paxoskv_address: "{{ inventory_hostname }}"
paxoskv_port: 7432

# PostgreSQL's major version; empty: the one that the server has, or else the release's own.
paxoskv_postgresql_version: ""
# The server among those of that version, as pg_lsclusters shows it
paxoskv_postgresql_cluster: main

# The directory with the packages that `make deb` has made, on the machine that runs Ansible.  Empty: apt knows the package.
paxoskv_packages: ""

# Nodes with different names refuse each other, so the role changes none: docs/operating/membership.md, "Renaming a cluster".
paxoskv_cluster_name: paxoskv
# The database that holds the store.  It is made if it is not there.
paxoskv_database: postgres

# The nodes' shared secret.  Empty: the one that they have, or a new one.  Another one is given in two steps: first
# "NEW\nOLD", then "NEW".
paxoskv_secret: ""
paxoskv_secret_file: /etc/postgresql/paxoskv.secret

# Between the nodes.  Where PostgreSQL has no certificate, as after a plain installation on Debian it has, give it one before.
paxoskv_tls: require

# More settings of paxoskv, without their prefix, and of PostgreSQL
paxoskv_settings: {}
paxoskv_postgresql_settings: {}

# Networks that programs connect from, by TLS and password
paxoskv_clients: []

# How many seconds a server waits for the others to be well before it restarts, and then for itself to be
paxoskv_patience: 120

# Also newer minor releases of PostgreSQL, and of paxoskv where apt knows it
paxoskv_upgrade: false

# Whether an empty server may take the place of a member with its id, whose disk is lost for good
paxoskv_replace_lost: false

# Where a server is set up by itself (deploy/cloud): the nodes that form the cluster, "1=db1:7432,2=db2:7432,3=db3:7432".
# Otherwise the inventory says it.
paxoskv_nodes: ""
