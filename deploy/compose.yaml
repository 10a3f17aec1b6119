# A sync master and two slaves, each with the config sync node beside it, and a proxy, all in separate containers: make
# images, then docker compose -f deploy/compose.yaml up -d. A ledger of three is optional:
# docker compose -f deploy/compose.yaml run --rm bootstrap starts it and makes it a group, once; later commands include it
# with COMPOSE_PROFILES=ledger.
#
# Data lies in named volumes, or in the folders that TANDEM_MASTER_DATA and the like name; TANDEM_UID and TANDEM_GID are their owner.
# Messages are kept for 72 hours, or for TANDEM_RETENTION; 0 keeps them for ever.
# TANDEM_ARCHIVE_URL turns on the archive: a bucket, with TANDEM_ARCHIVE_ACCESS_KEY and TANDEM_ARCHIVE_SECRET_KEY, or
# file:///archive, which is a named volume, or the folder that TANDEM_ARCHIVE_DATA names. If the bucket has
# a private CA, TANDEM_ARCHIVE_CA names the file with its certificate.
# A config sync node has the folder of its storage, as in RocketMQ. The storages run with ha.failover: "master" is only
# the first master. The nodes know each other by their names here, so give clients on the host all three ports of a service.
# `make compose-demo` runs the demo's story on this file. Ports on the host, gRPC and debug:
#
#   master 10911 10913    config-master 10921 10923    ledger0 20911 20913
#   slave1 11911 11913    config-slave1 11921 11923    ledger1 21911 21913
#   slave2 12911 12913    config-slave2 12921 12923    ledger2 22911 22913
#   proxy   8081  8083    (the endpoint of RocketMQ's gRPC clients, and the name server of its classic ones)
name: tandem

x-node: &node
  user: "${TANDEM_UID:-65532}:${TANDEM_GID:-65532}"
  command: ["-config", "/etc/tandem.yaml"]
  read_only: true
  cap_drop: [ALL]
  restart: unless-stopped
  stop_grace_period: 30s
  healthcheck:
    test: ["CMD", "/tandem", "-config", "/etc/tandem.yaml", "-health"]
    interval: 2s
    timeout: 5s # above the 3s that -health waits, so that its reason is seen
    retries: 15

x-storage: &storage
  <<: *node
  image: tandem/storage:latest
  environment:
    TANDEM_STORAGE_FILE_RESERVED_TIME: ${TANDEM_RETENTION:-72h}
    TANDEM_STORAGE_ARCHIVE_URL: ${TANDEM_ARCHIVE_URL:-}
    AWS_ACCESS_KEY_ID: ${TANDEM_ARCHIVE_ACCESS_KEY:-}
    AWS_SECRET_ACCESS_KEY: ${TANDEM_ARCHIVE_SECRET_KEY:-}

x-configsync: &configsync
  <<: *node
  image: tandem/configsync:latest

x-ledger: &ledger
  <<: *node
  image: tandem/ledger:latest
  profiles: [ledger, bootstrap]

services:
  master:
    <<: *storage
    ports: ["127.0.0.1:${TANDEM_MASTER_PORT:-10911}:10911", "127.0.0.1:${TANDEM_MASTER_DEBUG_PORT:-10913}:10913"]
    volumes:
      - ${TANDEM_MASTER_DATA:-master}:/data
      - ${TANDEM_ARCHIVE_DATA:-archive}:/archive
      - ${TANDEM_ARCHIVE_CA:-/dev/null}:/etc/ssl/cert.pem:ro
      - ./config/storage-master.yaml:/etc/tandem.yaml:ro
  slave1:
    <<: *storage
    ports: ["127.0.0.1:${TANDEM_SLAVE1_PORT:-11911}:10911", "127.0.0.1:${TANDEM_SLAVE1_DEBUG_PORT:-11913}:10913"]
    volumes:
      - ${TANDEM_SLAVE1_DATA:-slave1}:/data
      - ${TANDEM_ARCHIVE_DATA:-archive}:/archive
      - ${TANDEM_ARCHIVE_CA:-/dev/null}:/etc/ssl/cert.pem:ro
      - ./config/storage-slave1.yaml:/etc/tandem.yaml:ro
  slave2:
    <<: *storage
    ports: ["127.0.0.1:${TANDEM_SLAVE2_PORT:-12911}:10911", "127.0.0.1:${TANDEM_SLAVE2_DEBUG_PORT:-12913}:10913"]
    volumes:
      - ${TANDEM_SLAVE2_DATA:-slave2}:/data
      - ${TANDEM_ARCHIVE_DATA:-archive}:/archive
      - ${TANDEM_ARCHIVE_CA:-/dev/null}:/etc/ssl/cert.pem:ro
      - ./config/storage-slave2.yaml:/etc/tandem.yaml:ro

  config-master:
    <<: *configsync
    ports: ["127.0.0.1:${TANDEM_CONFIG_MASTER_PORT:-10921}:10921", "127.0.0.1:${TANDEM_CONFIG_MASTER_DEBUG_PORT:-10923}:10923"]
    volumes:
      - ${TANDEM_MASTER_DATA:-master}:/data
      - ./config/configsync-master.yaml:/etc/tandem.yaml:ro
  config-slave1:
    <<: *configsync
    ports: ["127.0.0.1:${TANDEM_CONFIG_SLAVE1_PORT:-11921}:10921", "127.0.0.1:${TANDEM_CONFIG_SLAVE1_DEBUG_PORT:-11923}:10923"]
    volumes:
      - ${TANDEM_SLAVE1_DATA:-slave1}:/data
      - ./config/configsync-slave1.yaml:/etc/tandem.yaml:ro
  config-slave2:
    <<: *configsync
    ports: ["127.0.0.1:${TANDEM_CONFIG_SLAVE2_PORT:-12921}:10921", "127.0.0.1:${TANDEM_CONFIG_SLAVE2_DEBUG_PORT:-12923}:10923"]
    volumes:
      - ${TANDEM_SLAVE2_DATA:-slave2}:/data
      - ./config/configsync-slave2.yaml:/etc/tandem.yaml:ro

  proxy:
    <<: *node
    image: tandem/proxy:latest
    ports:
      - "127.0.0.1:${TANDEM_PROXY_PORT:-8081}:8081"
      - "127.0.0.1:${TANDEM_PROXY_DEBUG_PORT:-8083}:8083"
      # Java clients up to 4.5.0 send two ports lower. With another TANDEM_PROXY_PORT this is any free port, unless set.
      - "127.0.0.1:${TANDEM_PROXY_VIP_PORT:-${TANDEM_PROXY_PORT:+7979-}8079}:8079"
    command: ["-config", "/etc/tandem.yaml", "-set", "classic.advertise=127.0.0.1:${TANDEM_PROXY_PORT:-8081}"]
    volumes:
      - ./config/proxy-compose.yaml:/etc/tandem.yaml:ro

  ledger0:
    <<: *ledger
    ports: ["127.0.0.1:${TANDEM_LEDGER0_PORT:-20911}:20911", "127.0.0.1:${TANDEM_LEDGER0_DEBUG_PORT:-20913}:20913"]
    volumes:
      - ${TANDEM_LEDGER0_DATA:-ledger0}:/data
      - ./config/ledger-n0.yaml:/etc/tandem.yaml:ro
  ledger1:
    <<: *ledger
    ports: ["127.0.0.1:${TANDEM_LEDGER1_PORT:-21911}:20911", "127.0.0.1:${TANDEM_LEDGER1_DEBUG_PORT:-21913}:20913"]
    volumes:
      - ${TANDEM_LEDGER1_DATA:-ledger1}:/data
      - ./config/ledger-n1.yaml:/etc/tandem.yaml:ro
  ledger2:
    <<: *ledger
    ports: ["127.0.0.1:${TANDEM_LEDGER2_PORT:-22911}:20911", "127.0.0.1:${TANDEM_LEDGER2_DEBUG_PORT:-22913}:20913"]
    volumes:
      - ${TANDEM_LEDGER2_DATA:-ledger2}:/data
      - ./config/ledger-n2.yaml:/etc/tandem.yaml:ro

  # Makes the three ledgers a group, once; for a brand-new group only.
  bootstrap:
    image: tandem/tandemctl:latest
    command: ["ledger", "bootstrap", "--addr", "ledger0:20911", "--members", "n0,n1,n2", "--yes"]
    read_only: true
    cap_drop: [ALL]
    profiles: [bootstrap]
    depends_on:
      ledger0: {condition: service_healthy}
      ledger1: {condition: service_healthy}
      ledger2: {condition: service_healthy}

volumes:
  master:
  slave1:
  slave2:
  archive:
  ledger0:
  ledger1:
  ledger2:
