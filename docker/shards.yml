# Adds a second shard to the cluster of docker-compose.yml, whether that is new or has data.  Run these commands in the repository's
# root, and set the variable for every "docker compose up" and "down":
#
#   export COMPOSE_FILE=docker/docker-compose.yml:docker/shards.yml
#   docker compose up -d --build
#   docker exec paxoskv-node1 psql -c 'TABLE paxoskv.shards'
#
# Shard a is node1 to node3.  Shard b is b1 to b3, on ports 5446 to 5448, and joins automatically unless PAXOSKV_FIRST_SHARD is set
# and empty.  The shards connect to each other over TLS, with PAXOSKV_SHARD_PASSWORD from the environment or a generated password.

x-link: &link
  PAXOSKV_SHARD_CONNINFO: sslmode=verify-full sslrootcert=/run/paxoskv/ca.crt
  PAXOSKV_SHARD_PASSWORD: ${PAXOSKV_SHARD_PASSWORD:-}

x-first-shard: &first-shard
  environment:
    <<: *link
    PAXOSKV_SHARD: a=node1,node2,node3

x-node: &node
  image: ${PAXOSKV_IMAGE:-paxoskv}:${PAXOSKV_DOCKER_MAJOR:-17}
  build:
    context: ..
    dockerfile: docker/Dockerfile
    network: ${PAXOSKV_BUILD_NETWORK:-default}
    args:
      SUITE: ${PAXOSKV_DOCKER_SUITE:-trixie}
      PG_MAJOR: ${PAXOSKV_DOCKER_MAJOR:-17}
  restart: unless-stopped
  stop_grace_period: 1m
  shm_size: 128m
  healthcheck:
    test: ["CMD", "health"]
    interval: 5s
    timeout: 10s
    retries: 3
    start_period: 1m

x-environment: &environment
  <<: *link
  POSTGRES_USER: ${POSTGRES_USER:-postgres}
  POSTGRES_DB: ${POSTGRES_DB:-}
  POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:-}
  POSTGRES_INITDB_ARGS: ${POSTGRES_INITDB_ARGS:-}
  PAXOSKV_CLUSTER_NAME: ${PAXOSKV_CLUSTER_NAME:-paxoskv}-b
  PAXOSKV_SHARED_DIR: /run/paxoskv
  PAXOSKV_TLS: ${PAXOSKV_TLS:-require}
  # The nodes refuse to be a shard in physical mode.
  PAXOSKV_PHYSICAL: ${PAXOSKV_PHYSICAL:-}
  PAXOSKV_PEERS: 1=b1.peers:7432,2=b2.peers:7432,3=b3.peers:7432
  PAXOSKV_SHARD: b=b1,b2,b3
  PAXOSKV_FIRST_SHARD: ${PAXOSKV_FIRST_SHARD-a=node1,node2,node3}

services:
  node1: *first-shard
  node2: *first-shard
  node3: *first-shard
  node4: *first-shard
  node5: *first-shard

  # A node's certificate has its host name.  Only the nodes of shard a answer to the name db.
  b1:
    <<: *node
    container_name: ${COMPOSE_PROJECT_NAME:-paxoskv}-b1
    hostname: b1
    environment:
      <<: *environment
      PAXOSKV_NODE_ID: 1
    ports: ["127.0.0.1:${PAXOSKV_PORTS:-544}6:5432"]
    volumes: ["b1-data:/var/lib/postgresql/data", "b1-log:/var/lib/paxoskv", "shared:/run/paxoskv"]
    networks:
      clients:
      peers: {aliases: [b1.peers]}

  b2:
    <<: *node
    container_name: ${COMPOSE_PROJECT_NAME:-paxoskv}-b2
    hostname: b2
    environment:
      <<: *environment
      PAXOSKV_NODE_ID: 2
    ports: ["127.0.0.1:${PAXOSKV_PORTS:-544}7:5432"]
    volumes: ["b2-data:/var/lib/postgresql/data", "b2-log:/var/lib/paxoskv", "shared:/run/paxoskv"]
    networks:
      clients:
      peers: {aliases: [b2.peers]}

  b3:
    <<: *node
    container_name: ${COMPOSE_PROJECT_NAME:-paxoskv}-b3
    hostname: b3
    environment:
      <<: *environment
      PAXOSKV_NODE_ID: 3
    ports: ["127.0.0.1:${PAXOSKV_PORTS:-544}8:5432"]
    volumes: ["b3-data:/var/lib/postgresql/data", "b3-log:/var/lib/paxoskv", "shared:/run/paxoskv"]
    networks:
      clients:
      peers: {aliases: [b3.peers]}

  # An archive holds one shard.
  archiver-b:
    extends: {file: docker-compose.yml, service: archiver}
    container_name: ${COMPOSE_PROJECT_NAME:-paxoskv}-archiver-b
    profiles: [archive]
    environment:
      PGHOST: b1,b2,b3
    volumes: ["archive-b:/var/lib/paxoskv"]

volumes:
  archive-b:
  b1-data:
  b1-log:
  b2-data:
  b2-log:
  b3-data:
  b3-log:
