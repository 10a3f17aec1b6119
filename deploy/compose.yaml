# A master and two slaves, each with a config sync node beside it, a proxy and the console, all in separate containers.
# docs/guides/containers.md explains the ports and the variables.
#
#   docker compose -f deploy/compose.yaml up --build --wait       builds the images from the source, and starts them
#   docker compose -f deploy/compose.yaml run --rm bootstrap      adds a new ledger of three nodes
#   docker compose -f deploy/compose.yaml --profile '*' down -v   removes everything, with the data
name: tandem

# Of the services that share an image, only the first builds it.
x-build: &build
  context: ..
  dockerfile: deploy/docker/source.Dockerfile

# A variable without a value is passed on if it is set, and otherwise stays unset.
x-go: &go
  GO_IMAGE:
  GOPROXY:

x-telemetry: &telemetry
  OTEL_SDK_DISABLED:
  OTEL_SERVICE_NAME:
  OTEL_RESOURCE_ATTRIBUTES:
  OTEL_PROPAGATORS:
  OTEL_TRACES_EXPORTER: ${OTEL_TRACES_EXPORTER:-otlp}
  OTEL_TRACES_SAMPLER:
  OTEL_TRACES_SAMPLER_ARG:
  OTEL_METRICS_EXPORTER:
  OTEL_METRIC_EXPORT_INTERVAL:
  OTEL_BSP_SCHEDULE_DELAY: ${OTEL_BSP_SCHEDULE_DELAY:-500}
  OTEL_BSP_EXPORT_TIMEOUT:
  OTEL_BSP_MAX_QUEUE_SIZE:
  OTEL_BSP_MAX_EXPORT_BATCH_SIZE:
  OTEL_EXPORTER_OTLP_ENDPOINT: ${OTEL_EXPORTER_OTLP_ENDPOINT:-http://console:4318}
  OTEL_EXPORTER_OTLP_PROTOCOL: ${OTEL_EXPORTER_OTLP_PROTOCOL:-grpc}
  OTEL_EXPORTER_OTLP_HEADERS:
  OTEL_EXPORTER_OTLP_INSECURE:
  OTEL_EXPORTER_OTLP_COMPRESSION:
  OTEL_EXPORTER_OTLP_TIMEOUT:
  OTEL_EXPORTER_OTLP_TRACES_ENDPOINT:
  OTEL_EXPORTER_OTLP_TRACES_PROTOCOL:
  OTEL_EXPORTER_OTLP_TRACES_HEADERS:
  OTEL_EXPORTER_OTLP_TRACES_INSECURE:
  OTEL_EXPORTER_OTLP_TRACES_COMPRESSION:
  OTEL_EXPORTER_OTLP_TRACES_TIMEOUT:
  OTEL_EXPORTER_OTLP_METRICS_ENDPOINT:
  OTEL_EXPORTER_OTLP_METRICS_PROTOCOL:
  OTEL_EXPORTER_OTLP_METRICS_HEADERS:
  OTEL_EXPORTER_OTLP_METRICS_INSECURE:
  OTEL_EXPORTER_OTLP_METRICS_COMPRESSION:
  OTEL_EXPORTER_OTLP_METRICS_TIMEOUT:

x-node: &node
  pull_policy: never # No images are published.
  # The console receives the first spans. Without BuildKit, this order also keeps the images from each compiling anew.
  depends_on:
    console: {condition: service_started}
    keygen: {condition: service_completed_successfully}
  user: "${TANDEM_UID:-65532}:${TANDEM_GID:-65532}"
  group_add: ["65532"] # The group of the cluster key.
  command: ["-config", "/etc/tandem.yaml"]
  environment: *telemetry
  read_only: true
  cap_drop: [ALL]
  restart: unless-stopped
  stop_grace_period: 60s
  healthcheck:
    test: ["CMD", "/tandem", "-config", "/etc/tandem.yaml", "-health"]
    interval: 2s
    timeout: 5s # above the 3s that -health waits, so that its reason is seen
    retries: 15

x-storage: &storage
  <<: *node
  image: tandem/storage:latest
  environment:
    <<: *telemetry
    TANDEMCTL_ADDR: proxy:8081,master:10911,slave1:10911,slave2:10911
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
  environment:
    <<: *telemetry
    TANDEMCTL_LEDGER_ADDR: ledger0:20911,ledger1:20911,ledger2:20911
  profiles: [ledger, bootstrap]

services:
  master:
    <<: *storage
    build: {<<: *build, target: storage, args: {<<: *go, SERVICE: storage}}
    ports: ["127.0.0.1:${TANDEM_MASTER_PORT:-10911}:10911", "127.0.0.1:${TANDEM_MASTER_DEBUG_PORT:-10913}:10913"]
    volumes:
      - ${TANDEM_MASTER_DATA:-master}:/data
      - ${TANDEM_ARCHIVE_DATA:-archive}:/archive
      - ${TANDEM_ARCHIVE_CA:-/dev/null}:/etc/ssl/cert.pem:ro
      - ./config/storage-master.yaml:/etc/tandem.yaml:ro
      - key:/etc/tandem:ro
  slave1:
    <<: *storage
    ports: ["127.0.0.1:${TANDEM_SLAVE1_PORT:-11911}:10911", "127.0.0.1:${TANDEM_SLAVE1_DEBUG_PORT:-11913}:10913"]
    volumes:
      - ${TANDEM_SLAVE1_DATA:-slave1}:/data
      - ${TANDEM_ARCHIVE_DATA:-archive}:/archive
      - ${TANDEM_ARCHIVE_CA:-/dev/null}:/etc/ssl/cert.pem:ro
      - ./config/storage-slave1.yaml:/etc/tandem.yaml:ro
      - key:/etc/tandem:ro
  slave2:
    <<: *storage
    ports: ["127.0.0.1:${TANDEM_SLAVE2_PORT:-12911}:10911", "127.0.0.1:${TANDEM_SLAVE2_DEBUG_PORT:-12913}:10913"]
    volumes:
      - ${TANDEM_SLAVE2_DATA:-slave2}:/data
      - ${TANDEM_ARCHIVE_DATA:-archive}:/archive
      - ${TANDEM_ARCHIVE_CA:-/dev/null}:/etc/ssl/cert.pem:ro
      - ./config/storage-slave2.yaml:/etc/tandem.yaml:ro
      - key:/etc/tandem:ro

  config-master:
    <<: *configsync
    build: {<<: *build, target: service, args: {<<: *go, SERVICE: configsync}}
    ports: ["127.0.0.1:${TANDEM_CONFIG_MASTER_PORT:-10921}:10921", "127.0.0.1:${TANDEM_CONFIG_MASTER_DEBUG_PORT:-10923}:10923"]
    volumes:
      - ${TANDEM_MASTER_DATA:-master}:/data
      - ./config/configsync-master.yaml:/etc/tandem.yaml:ro
      - key:/etc/tandem:ro
  config-slave1:
    <<: *configsync
    ports: ["127.0.0.1:${TANDEM_CONFIG_SLAVE1_PORT:-11921}:10921", "127.0.0.1:${TANDEM_CONFIG_SLAVE1_DEBUG_PORT:-11923}:10923"]
    volumes:
      - ${TANDEM_SLAVE1_DATA:-slave1}:/data
      - ./config/configsync-slave1.yaml:/etc/tandem.yaml:ro
      - key:/etc/tandem:ro
  config-slave2:
    <<: *configsync
    ports: ["127.0.0.1:${TANDEM_CONFIG_SLAVE2_PORT:-12921}:10921", "127.0.0.1:${TANDEM_CONFIG_SLAVE2_DEBUG_PORT:-12923}:10923"]
    volumes:
      - ${TANDEM_SLAVE2_DATA:-slave2}:/data
      - ./config/configsync-slave2.yaml:/etc/tandem.yaml:ro
      - key:/etc/tandem:ro

  proxy:
    <<: *node
    image: tandem/proxy:latest
    build: {<<: *build, target: service, args: {<<: *go, SERVICE: proxy}}
    hostname: proxy
    # The host's clients arrive at externalListen, so that only they get routes to 127.0.0.1.
    ports:
      - "127.0.0.1:${TANDEM_PROXY_PORT:-8081}:18081"
      - "127.0.0.1:${TANDEM_PROXY_DEBUG_PORT:-8083}:8083"
      # Java clients up to 4.5.0 send two ports lower. With another TANDEM_PROXY_PORT this is any free port, unless set.
      - "127.0.0.1:${TANDEM_PROXY_VIP_PORT:-${TANDEM_PROXY_PORT:+7979-}8079}:18079"
    command: >-
      -config /etc/tandem.yaml
      -set externalListen=0.0.0.0:18081 -set classic.advertise=127.0.0.1:${TANDEM_PROXY_PORT:-8081}
    volumes:
      - ./config/proxy-compose.yaml:/etc/tandem.yaml:ro
      - key:/etc/tandem:ro

  # The web console with its trace viewer. Its OTLP port takes both gRPC and HTTP.
  console:
    image: tandem/tandemctl:latest
    pull_policy: never
    build: {<<: *build, target: service, args: {<<: *go, SERVICE: tandemctl}}
    command: >-
      console --addr proxy:8081,master:10911,slave1:10911,slave2:10911
      --listen 0.0.0.0:10980 --otlp-listen 0.0.0.0:4318
    # Unless TANDEM_OTLP_PORT is set, any free port is taken, because a collector on the host may have 4318.
    ports: ["127.0.0.1:${TANDEM_CONSOLE_PORT:-10980}:10980", "127.0.0.1:${TANDEM_OTLP_PORT:-}:4318"]
    read_only: true
    cap_drop: [ALL]
    restart: unless-stopped

  # Makes the cluster key at the first start. The servers, and tandemctl beside them, read /etc/tandem/cluster.key.
  keygen:
    image: tandem/tandemctl:latest
    pull_policy: never
    command: rights keygen /data/cluster.key --if-missing --group-readable
    volumes: ["key:/data"]
    network_mode: none
    read_only: true
    cap_drop: [ALL]

  ledger0:
    <<: *ledger
    build: {<<: *build, target: storage, args: {<<: *go, SERVICE: ledger}}
    ports: ["127.0.0.1:${TANDEM_LEDGER0_PORT:-20911}:20911", "127.0.0.1:${TANDEM_LEDGER0_DEBUG_PORT:-20913}:20913"]
    volumes:
      - ${TANDEM_LEDGER0_DATA:-ledger0}:/data
      - ./config/ledger-n0.yaml:/etc/tandem.yaml:ro
      - key:/etc/tandem:ro
  ledger1:
    <<: *ledger
    ports: ["127.0.0.1:${TANDEM_LEDGER1_PORT:-21911}:20911", "127.0.0.1:${TANDEM_LEDGER1_DEBUG_PORT:-21913}:20913"]
    volumes:
      - ${TANDEM_LEDGER1_DATA:-ledger1}:/data
      - ./config/ledger-n1.yaml:/etc/tandem.yaml:ro
      - key:/etc/tandem:ro
  ledger2:
    <<: *ledger
    ports: ["127.0.0.1:${TANDEM_LEDGER2_PORT:-22911}:20911", "127.0.0.1:${TANDEM_LEDGER2_DEBUG_PORT:-22913}:20913"]
    volumes:
      - ${TANDEM_LEDGER2_DATA:-ledger2}:/data
      - ./config/ledger-n2.yaml:/etc/tandem.yaml:ro
      - key:/etc/tandem:ro

  # Makes the three ledgers a group, once; for a brand-new group only.
  bootstrap:
    image: tandem/tandemctl:latest
    pull_policy: never
    command: ["ledger", "bootstrap", "--addr", "ledger0:20911", "--members", "n0,n1,n2", "--yes"]
    volumes: ["key:/etc/tandem:ro"]
    read_only: true
    cap_drop: [ALL]
    profiles: [bootstrap]
    depends_on:
      ledger0: {condition: service_healthy}
      ledger1: {condition: service_healthy}
      ledger2: {condition: service_healthy}

volumes:
  key:
  master:
  slave1:
  slave2:
  archive:
  ledger0:
  ledger1:
  ledger2:
