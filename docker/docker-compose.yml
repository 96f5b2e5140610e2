# A paxoskv cluster of three or five nodes.  Run these commands here or in the repository's root, whose .env names this file:
#
#   docker compose up -d --build                        start three nodes
#   COMPOSE_PROFILES=five docker compose up -d --build  start five; to grow an existing cluster, use make compose instead,
#                                                       or call paxos_set_nodes() afterwards
#   COMPOSE_PROFILES=archive docker compose up -d       also archive continuously into the volume "archive"
#   PAXOSKV_PHYSICAL=on docker compose up -d            replicate the whole server; set the variable for every "up"
#   PAXOSKV_PHYSICAL=on PAXOSKV_WITNESS=on docker ...   the same, with node 3 as a witness
#   docker exec -it paxoskv-node1 psql                  run psql on a node
#   docker compose run --rm --service-ports console     serve the web console on port 5440, and print its address
#   docker compose down                                 stop the cluster and keep its data (--volumes deletes it); with five
#                                                       nodes, set COMPOSE_PROFILES=five here too
#
# Nodes 1 to 5 are published on 127.0.0.1, ports 5441 to 5445 (PAXOSKV_PORTS=544); no other port is.  The superuser password is
# POSTGRES_PASSWORD from the environment.  If that is unset, one is generated on first use, like the nodes' shared secret:
# docker exec paxoskv-node1 cat /run/paxoskv/password.  Nodes use TLS with each other and with clients.  Their certificates
# are signed by a CA that is also generated on first use: /run/paxoskv/ca.crt in each container.
#
# On the network "clients", the name db resolves to all running nodes.  In physical mode, they relay the sessions of
# PAXOSKV_RELAY_ROLES (default: all roles except superusers) to the primary.
#
# Works with Compose 1.29 (docker-compose) and 2.

x-node: &node
  image: ${PAXOSKV_IMAGE:-paxoskv}:${PAXOSKV_DOCKER_MAJOR:-17}
  build: &build
    context: ..
    dockerfile: docker/Dockerfile
    network: ${PAXOSKV_BUILD_NETWORK:-default}
    args: &args
      SUITE: ${PAXOSKV_DOCKER_SUITE:-trixie}
      PG_MAJOR: ${PAXOSKV_DOCKER_MAJOR:-17}
  restart: unless-stopped
  stop_grace_period: 1m
  # For parallel queries on your own tables; paxoskv itself does not need it.
  shm_size: 128m
  healthcheck:
    test: ["CMD", "health"]
    interval: 5s
    timeout: 10s
    retries: 3
    start_period: 1m

x-environment: &environment
  POSTGRES_USER: ${POSTGRES_USER:-postgres}
  POSTGRES_DB: ${POSTGRES_DB:-}
  POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:-}
  POSTGRES_INITDB_ARGS: ${POSTGRES_INITDB_ARGS:-}
  PAXOSKV_CLUSTER_NAME: ${PAXOSKV_CLUSTER_NAME:-paxoskv}
  PAXOSKV_SHARED_DIR: /run/paxoskv
  PAXOSKV_TLS: ${PAXOSKV_TLS:-require}
  PAXOSKV_RELAY_ROLES: ${PAXOSKV_RELAY_ROLES:-}
  PAXOSKV_PHYSICAL: ${PAXOSKV_PHYSICAL:-}
  PAXOSKV_PEERS: 1=node1.peers:7432,2=node2.peers:7432,3=node3.peers:7432
  PAXOSKV_PROFILES: ${COMPOSE_PROFILES:-}
  PAXOSKV_EXTRA_PROFILE: five
  PAXOSKV_EXTRA_PEERS: 4=node4.peers:7432,5=node5.peers:7432

services:
  node1:
    <<: *node
    container_name: ${COMPOSE_PROJECT_NAME:-paxoskv}-node1
    environment:
      <<: *environment
      PAXOSKV_NODE_ID: 1
    ports: ["127.0.0.1:${PAXOSKV_PORTS:-544}1:5432"]
    volumes: ["node1-data:/var/lib/postgresql/data", "node1-log:/var/lib/paxoskv", "shared:/run/paxoskv"]
    networks:
      clients: {aliases: [db]}
      peers: {aliases: [node1.peers]}

  node2:
    <<: *node
    container_name: ${COMPOSE_PROJECT_NAME:-paxoskv}-node2
    environment:
      <<: *environment
      PAXOSKV_NODE_ID: 2
    ports: ["127.0.0.1:${PAXOSKV_PORTS:-544}2:5432"]
    volumes: ["node2-data:/var/lib/postgresql/data", "node2-log:/var/lib/paxoskv", "shared:/run/paxoskv"]
    networks:
      clients: {aliases: [db]}
      peers: {aliases: [node2.peers]}

  node3:
    <<: *node
    container_name: ${COMPOSE_PROJECT_NAME:-paxoskv}-node3
    environment:
      <<: *environment
      PAXOSKV_NODE_ID: 3
      PAXOSKV_WITNESS: ${PAXOSKV_WITNESS:-}
    ports: ["127.0.0.1:${PAXOSKV_PORTS:-544}3:5432"]
    volumes: ["node3-data:/var/lib/postgresql/data", "node3-log:/var/lib/paxoskv", "shared:/run/paxoskv"]
    networks:
      clients: {aliases: [db]}
      peers: {aliases: [node3.peers]}

  node4:
    <<: *node
    container_name: ${COMPOSE_PROJECT_NAME:-paxoskv}-node4
    profiles: [five]
    environment:
      <<: *environment
      PAXOSKV_NODE_ID: 4
    ports: ["127.0.0.1:${PAXOSKV_PORTS:-544}4:5432"]
    volumes: ["node4-data:/var/lib/postgresql/data", "node4-log:/var/lib/paxoskv", "shared:/run/paxoskv"]
    networks:
      clients: {aliases: [db]}
      peers: {aliases: [node4.peers]}

  node5:
    <<: *node
    container_name: ${COMPOSE_PROJECT_NAME:-paxoskv}-node5
    profiles: [five]
    environment:
      <<: *environment
      PAXOSKV_NODE_ID: 5
    ports: ["127.0.0.1:${PAXOSKV_PORTS:-544}5:5432"]
    volumes: ["node5-data:/var/lib/postgresql/data", "node5-log:/var/lib/paxoskv", "shared:/run/paxoskv"]
    networks:
      clients: {aliases: [db]}
      peers: {aliases: [node5.peers]}

  # The command is passed to paxosctl, so "docker compose run --rm archiver restore ..." works too.
  archiver:
    image: ${PAXOSKV_IMAGE:-paxoskv}:${PAXOSKV_DOCKER_MAJOR:-17}
    build: *build
    container_name: ${COMPOSE_PROJECT_NAME:-paxoskv}-archiver
    profiles: [archive]
    # It exits if the cluster is not available yet.
    restart: unless-stopped
    entrypoint:
      - sh
      - -ec
      - |
        [ -n "$$PGPASSWORD" ] || PGPASSWORD=$$(cat /run/paxoskv/password)
        PGDATABASE=$${PGDATABASE:-$$PGUSER} exec paxosctl "$$@"
      - archiver
    command:
      - archive
      - /var/lib/paxoskv/archive
      - --backup-every=${PAXOSKV_ARCHIVE_BACKUP_EVERY:-1d}
      - --retain=${PAXOSKV_ARCHIVE_RETAIN:-7d}
    environment:
      PGHOST: node1,node2,node3
      PGUSER: ${POSTGRES_USER:-postgres}
      PGDATABASE: ${POSTGRES_DB:-}
      PGPASSWORD: ${POSTGRES_PASSWORD:-}
    volumes: ["archive:/var/lib/paxoskv", "shared:/run/paxoskv:ro"]
    networks: [clients]

  # The web console, for: docker compose run --rm --service-ports console.  It has to listen beyond its container's loopback
  # interface, so other containers on the network "clients" can reach it, and only its token keeps them out.
  console:
    image: ${PAXOSKV_IMAGE:-paxoskv}:${PAXOSKV_DOCKER_MAJOR:-17}
    build: *build
    profiles: [console]
    entrypoint:
      - sh
      - -ec
      - |
        [ -n "$$PGPASSWORD" ] || export PGPASSWORD=$$(cat /run/paxoskv/password)
        PGHOST=$$(for n in 1 2 3 4 5; do [ $$n -gt 3 ] && ! getent hosts node$$n. >/dev/null || echo node$$n; done | paste -sd,)
        export PGHOST PGDATABASE=$${PGDATABASE:-$$PGUSER}
        exec paxosctl ui --listen 0.0.0.0:${PAXOSKV_PORTS:-544}0 "$$@"
      - console
    command: []
    environment:
      PGUSER: ${POSTGRES_USER:-postgres}
      PGDATABASE: ${POSTGRES_DB:-}
      PGPASSWORD: ${POSTGRES_PASSWORD:-}
    ports: ["127.0.0.1:${PAXOSKV_PORTS:-544}0:${PAXOSKV_PORTS:-544}0"]
    volumes: ["shared:/run/paxoskv:ro"]
    networks: [clients]

# The nodes talk to each other on a separate network with no external access.
networks:
  clients:
  peers:
    internal: true

# The volume "shared" holds the nodes' secret, the CA, the superuser password and the list of initial members.
volumes:
  shared:
  archive:
  node1-data:
  node1-log:
  node2-data:
  node2-log:
  node3-data:
  node3-log:
  node4-data:
  node4-log:
  node5-data:
  node5-log:
