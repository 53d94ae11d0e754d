# Runs Last Ticket on PostgreSQL, with one container per service instance. inventory-1, billing-1 and checkout-1 each embed a
# lock cluster member; docker-compose.separate.yml runs the members in their own containers. The box office (web page and API)
# publishes its port on 127.0.0.1; docker-compose.locks.yml also publishes the members' ports.
#
#   docker compose up                            start the shop and print the presenter's link
#   PHONES_IP=192.168.1.23 docker compose up     let phones connect; use this machine's LAN address
#   LAST_TICKET_IMAGE=NAME docker compose up     use a prebuilt image instead of compiling
#   docker compose run --rm loadtest compare     write a load test report to ./loadtest-report; add --quick for a short run
#   docker compose run --rm workshop             start the workshop; your files are in ./my-workshop
#   docker compose kill billing-1                crash one instance and its member; the shop keeps selling
#   docker compose --profile "*" down -v         remove all containers and their data
#
# See docs/install.md for details, including the `rivals` and `observability` profiles.
#
# `cpu_shares` is deliberately unset: giving inventory and PostgreSQL more CPU hides the race (docs/decisions/0027).
#
# All clones share this project and its volumes. For a second shop, see docs/operations.md#several-shops-on-one-machine.
name: last-ticket

x-program: &program
  image: &image ${LAST_TICKET_IMAGE:-last-ticket:local}
  pull_policy: never # the `secrets` service builds or pulls the image
  restart: unless-stopped
  init: true
  volumes:
    - secrets:/secrets:ro
  attach: false # `up` shows only the box office, so its link stays visible; use `logs NAME` for the others
  healthcheck: &healthcheck # `wget -Y off` ignores the proxy variables that Docker may add to a container
    # Each health check spawns several processes: a 2-second interval on all containers uses almost half a core.
    interval: 15s
    timeout: 5s
    retries: 4
    start_period: 60s

x-environment: &environment
  # The containers' host names, plus any that you add.
  ALLOWED_HOSTS: &hosts gateway,inventory-1,inventory-2,billing-1,billing-2,checkout-1,checkout-2,${ALLOWED_HOSTS:-localhost}
  PGPASSFILE: /secrets/pgpass
  LOCK_URLS: http://lock-1:8501,http://lock-2:8501,http://lock-3:8501
  LOCK_CLIENT_TOKEN: &lock-client-token ${LOCK_CLIENT_TOKEN:-} # if set, lock cluster clients must send this token
  SESSION_TTL_MS: ${SESSION_TTL_MS:-5000} # increase this if latency between members is high
  ACCEPT_DATABASES: ${ACCEPT_DATABASES:-} # only after a database was lost; the error gives the value
  ENABLE_FAULTS: "true" # fault injection for the experiments; never enable this in production
  OTEL_EXPORTER_OTLP_ENDPOINT: &traces ${OTEL_EXPORTER_OTLP_ENDPOINT:-}
  RUST_LOG: ${RUST_LOG:-}
  LOG_FORMAT: &log-format ${LOG_FORMAT:-auto} # JSON; `human` writes compact text
  WORKER_THREADS: &threads ${WORKER_THREADS:-1} # the containers share the cores, so extra threads only add overhead

# The Raft membership stores the host names lock-1 to lock-3, so a container that embeds a member needs that network alias.
x-lock-environment: &lock-environment
  LOCK_NODE_MEMBERS: 1=lock-1:8601,lock-1:8501 2=lock-2:8601,lock-2:8501 3=lock-3:8601,lock-3:8501
  LOCK_NODE_CLIENT_ADDR: 0.0.0.0:8501
  LOCK_NODE_PEER_ADDR: 0.0.0.0:8601
  LOCK_NODE_DATA_DIR: /data
  LOCK_NODE_BOOTSTRAP: "true"
  LOCK_NODE_MAX_ROUND_TRIP: ${LOCK_NODE_MAX_ROUND_TRIP:-} # between members; defaults to 300ms
  LOCK_NODE_PEER_SECRET_FILE: /secrets/lock-peers
  LOCK_NODE_ADMIN_TOKEN_FILE: /secrets/lock-admin
  LOCK_NODE_CLIENT_TOKEN: *lock-client-token
  ALLOWED_HOSTS: *hosts
  ENABLE_FAULTS: "true"
  OTEL_EXPORTER_OTLP_ENDPOINT: *traces
  RUST_LOG: ${RUST_LOG:-}
  LOG_FORMAT: *log-format

x-after-secrets: &after-secrets
  secrets:
    condition: service_completed_successfully

# The services must start in parallel: locks are unavailable until all three members have bootstrapped the cluster.
x-after-postgres: &after-postgres
  postgres:
    condition: service_healthy

services:
  # Generates random secrets on first start, so that none is stored in the image or in this file.
  secrets:
    <<: *program
    restart: "no"
    build: &build
      context: .${LAST_TICKET_IMAGE:+/docker/ready}
      args:
        IMAGE: *image
        PROFILE: ${BUILD_PROFILE:-demo}
        PROGRAMS: ${PROGRAMS:-}
    volumes:
      - secrets:/secrets
    command:
      - sh
      - -ec
      - |
        umask 077
        for name in lock-peers lock-admin postgres presenter; do
          [ -s "/secrets/$$name" ] && continue
          tr -dc a-z0-9 </dev/urandom | head -c 40 >"/secrets/$$name.new"
          mv "/secrets/$$name.new" "/secrets/$$name"
        done
        [ -s /secrets/pgpass ] || printf 'postgres:5432:*:last_ticket:%s\n' "$$(cat /secrets/postgres)" >/secrets/pgpass

  postgres:
    image: postgres:17-trixie # a later major version cannot open the volume of this one
    restart: unless-stopped
    attach: false
    depends_on: *after-secrets
    environment:
      POSTGRES_USER: last_ticket
      POSTGRES_DB: postgres
    entrypoint: ["sh", "-ec", "POSTGRES_PASSWORD=$$(cat /secrets/postgres) exec docker-entrypoint.sh postgres -c max_connections=200"]
    volumes:
      - postgres:/var/lib/postgresql/data
      - secrets:/secrets:ro
    healthcheck:
      <<: *healthcheck
      interval: 5s # the services wait for this check
      test: ["CMD", "pg_isready", "-q", "-h", "127.0.0.1", "-U", "last_ticket", "-d", "postgres"]

  # Started by docker-compose.separate.yml only. `scale: 0` makes `up` remove these containers, which frees their ports and
  # volumes for the services.
  lock-1: &lock
    <<: *program
    scale: 0
    command: lock-node
    depends_on: *after-secrets
    environment:
      <<: *lock-environment
      LOCK_NODE_ID: 1
    volumes:
      - lock-1:/data
      - secrets:/secrets:ro
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "wget", "-Y", "off", "-q", "-O", "/dev/null", "http://127.0.0.1:8501/readyz"]
  lock-2:
    <<: *lock
    environment:
      <<: *lock-environment
      LOCK_NODE_ID: 2
    volumes:
      - lock-2:/data
      - secrets:/secrets:ro
  lock-3:
    <<: *lock
    environment:
      <<: *lock-environment
      LOCK_NODE_ID: 3
    volumes:
      - lock-3:/data
      - secrets:/secrets:ro

  gateway:
    <<: *program
    command: last-ticket gateway
    depends_on: *after-postgres
    environment:
      <<: *environment
      LISTEN: 0.0.0.0:8401
      DATABASE_URL: postgres://last_ticket@postgres:5432/gateway
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "wget", "-Y", "off", "-q", "-O", "/dev/null", "http://127.0.0.1:8401/readyz"]

  inventory-2: &inventory
    <<: *program
    command: last-ticket inventory
    depends_on: *after-postgres
    environment: &inventory-environment
      <<: *environment
      # These servers run only with `--profile rivals`. Otherwise their strategies return `strategy-unavailable`.
      REDIS_URL: redis://redis:6379
      ETCD_URLS: http://etcd:2379
      CONSUL_URL: http://consul:8500
      INSTANCE: inventory-2
      LISTEN: 0.0.0.0:8201
      DATABASE_URL: postgres://last_ticket@postgres:5432/inventory
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "wget", "-Y", "off", "-q", "-O", "/dev/null", "http://127.0.0.1:8201/readyz"]
  inventory-1:
    <<: *inventory
    command: last-ticket inventory --embed-lock-node 1
    environment:
      <<: [*inventory-environment, *lock-environment]
      INSTANCE: inventory-1
    networks:
      default:
        aliases: [lock-1]
    volumes:
      - lock-1:/data
      - secrets:/secrets:ro

  billing-2: &billing
    <<: *program
    command: last-ticket billing
    depends_on:
      <<: *after-postgres
      gateway:
        condition: service_started
    environment: &billing-environment
      <<: *environment
      INSTANCE: billing-2
      LISTEN: 0.0.0.0:8301
      DATABASE_URL: postgres://last_ticket@postgres:5432/billing
      GATEWAY_URLS: http://gateway:8401
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "wget", "-Y", "off", "-q", "-O", "/dev/null", "http://127.0.0.1:8301/readyz"]
  billing-1:
    <<: *billing
    command: last-ticket billing --embed-lock-node 2
    environment:
      <<: [*billing-environment, *lock-environment]
      INSTANCE: billing-1
    networks:
      default:
        aliases: [lock-2]
    volumes:
      - lock-2:/data
      - secrets:/secrets:ro

  checkout-2: &checkout
    <<: *program
    command: last-ticket checkout
    depends_on: *after-postgres
    environment: &checkout-environment
      <<: *environment
      INSTANCE: checkout-2
      LISTEN: 0.0.0.0:8101
      DATABASE_URL: postgres://last_ticket@postgres:5432/checkout
      INVENTORY_URLS: http://inventory-1:8201,http://inventory-2:8201
      BILLING_URLS: http://billing-1:8301,http://billing-2:8301
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "wget", "-Y", "off", "-q", "-O", "/dev/null", "http://127.0.0.1:8101/readyz"]
  checkout-1:
    <<: *checkout
    command: last-ticket checkout --embed-lock-node 3
    environment:
      <<: [*checkout-environment, *lock-environment]
      INSTANCE: checkout-1
    networks:
      default:
        aliases: [lock-3]
    volumes:
      - lock-3:/data
      - secrets:/secrets:ro

  boxoffice:
    <<: *program
    command: last-ticket boxoffice
    attach: true
    depends_on: [checkout-1, checkout-2, inventory-1, inventory-2, billing-1, billing-2]
    environment:
      LISTEN: 0.0.0.0:8080
      PUBLIC_URL: ${PUBLIC_URL:-http://${PHONES_IP:-127.0.0.1}:${FRONT_DOOR_PORT:-8080}}
      LOCAL_URL: http://127.0.0.1:${FRONT_DOOR_PORT:-8080} # for the presenter's link and the curl example
      ALLOWED_HOSTS: boxoffice,${ALLOWED_HOSTS:-localhost} # the host name that the load test uses, plus any that you add
      CHECKOUT_URLS: http://checkout-1:8101,http://checkout-2:8101
      INVENTORY_URLS: http://inventory-1:8201,http://inventory-2:8201
      BILLING_URLS: http://billing-1:8301,http://billing-2:8301
      GATEWAY_URL: http://gateway:8401
      LOCK_URLS: http://lock-1:8501,http://lock-2:8501,http://lock-3:8501
      LOCK_CLIENT_TOKEN: *lock-client-token
      PRESENTER_TOKEN_FILE: /secrets/presenter
      OTEL_EXPORTER_OTLP_ENDPOINT: *traces
      RUST_LOG: ${RUST_LOG:-warn,boxoffice::events=info} # an idle shop keeps the presenter's link on the last line
      LOG_FORMAT: *log-format
      WORKER_THREADS: *threads
    ports:
      - "127.0.0.1:${FRONT_DOOR_PORT:-8080}:8080"
      - "${PHONES_IP:-127.0.0.1}:${FRONT_DOOR_PORT:-8080}:8080" # Compose merges duplicate entries
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "wget", "-Y", "off", "-q", "-O", "/dev/null", "http://127.0.0.1:8080/readyz"]

  redis:
    image: redis:8-trixie
    profiles: [rivals]
    restart: unless-stopped
    attach: false
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "redis-cli", "ping"]
  etcd:
    image: quay.io/coreos/etcd:v3.5.16
    profiles: [rivals]
    restart: unless-stopped
    attach: false
    environment:
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd:2379
      NO_PROXY: "*" # otherwise etcd's JSON gateway would use the proxy to reach its own gRPC port
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "etcdctl", "endpoint", "health"]
  consul:
    image: hashicorp/consul:1.20 # a single in-memory agent
    profiles: [rivals]
    restart: unless-stopped
    attach: false
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "consul", "members"]

  prometheus:
    image: prom/prometheus:v3.5.0
    profiles: [observability]
    restart: unless-stopped
    attach: false
    volumes:
      - ./docker/prometheus.yml:/etc/prometheus/prometheus.yml:ro,z # with SELinux, `z` lets containers use the file
      - ./docker/prometheus-rules.yml:/etc/prometheus/prometheus-rules.yml:ro,z
    ports:
      - "127.0.0.1:${PROMETHEUS_PORT:-9090}:9090"
    healthcheck:
      <<: *healthcheck
      test: ["CMD", "promtool", "check", "healthy"]
  jaeger:
    image: jaegertracing/jaeger:2.11.0 # stores traces in memory
    profiles: [observability]
    restart: unless-stopped
    attach: false
    ports:
      - "127.0.0.1:${JAEGER_PORT:-16686}:16686"

  # Not started by `up`: docker compose run --rm loadtest compare
  loadtest:
    image: *image
    pull_policy: never
    profiles: [loadtest]
    init: true
    user: "0" # the entrypoint reads the token as root, then switches to the report folder's owner
    entrypoint: ["loadtest-as-owner"]
    working_dir: /report
    environment:
      LOADTEST_TARGET: http://boxoffice:8080
      BASE_URL: http://boxoffice:8080 # for k6 scripts
      LOADTEST_OUT: /report
      LOADTEST_REPORT_MOUNT: ${REPORT_DIR:-./loadtest-report}:/report # so that it prints host paths
      NO_COLOR:
    volumes:
      - ${REPORT_DIR:-./loadtest-report}:/report:z
      - secrets:/secrets:ro

  # Not started or built by `up`. Each lab starts its own shop. Only lab 13 uses another container, PostgreSQL.
  workshop:
    image: last-ticket-workshop:local
    pull_policy: never
    build:
      <<: *build
      target: workshop
    profiles: [workshop]
    init: true
    depends_on: *after-postgres
    working_dir: /my-workshop
    environment:
      WORKSHOP_IN_COMPOSE: "true" # print commands and paths as they are on the host
      HOME: /tmp
      LANG:
      LAB_LANG:
      LAB_DATABASE_URL:
      NO_COLOR:
    extra_hosts: ["host.docker.internal:host-gateway"] # the worksheet tests a service on the host
    volumes:
      - ./my-workshop:/my-workshop:z
      - ./docker-compose.yml:/file-of-the-learner:ro,z
      - secrets:/secrets:ro
    entrypoint:
      - sh
      - -ec
      - |
        # Docker creates a missing bind mount as root. On Docker Desktop, chown may fail, but is not needed.
        if [ "$$(stat -c %u .)" = 0 ] && [ -z "$$(ls -A)" ]; then chown -f --reference /file-of-the-learner . || true; fi
        case $${1:--} in
          -*) set -- last-ticket workshop "$$@" ;;
          lab | exercise | workshop) set -- last-ticket "$$@" ;;
        esac
        # The learner's user cannot read the secret. PGPASSWORD would leak it to any server given in --database-url.
        if [ -z "$$LAB_DATABASE_URL" ] && [ -s /secrets/postgres ]; then
          export LAB_DATABASE_URL="postgres://last_ticket:$$(cat /secrets/postgres)@postgres:5432/postgres?connect_timeout=60"
        fi
        # Run as the folder's owner. With rootless Docker, that is root in the container and the learner on the host.
        exec setpriv --reuid "$$(stat -c %u .)" --regid "$$(stat -c %g .)" --clear-groups "$$@"
      - workshop

volumes:
  secrets:
  postgres:
  lock-1:
  lock-2:
  lock-3:
