# What docker/check changes in docker-compose.yml.

# Docker adds such variables to all containers if its user has a proxy. This port is closed, so a call through it fails.
x-behind-proxy: &behind-proxy
  environment: &proxy
    HTTP_PROXY: &closed http://127.0.0.1:1
    http_proxy: *closed
    HTTPS_PROXY: *closed
    https_proxy: *closed
    ALL_PROXY: *closed
    all_proxy: *closed

services:
  boxoffice: *behind-proxy
  gateway: *behind-proxy
  inventory-1: *behind-proxy
  billing-1: *behind-proxy
  checkout-1: *behind-proxy
  redis: *behind-proxy
  etcd: *behind-proxy
  consul: *behind-proxy
  prometheus:
    <<: *behind-proxy
    image: prom/prometheus:v2.53.3 # the version in Debian 13, so that a machine that cannot pull images can make it
  # The check calls one instance of each service directly, on a free port.
  inventory-2:
    <<: *behind-proxy
    ports: ["127.0.0.1::8201"]
  billing-2:
    <<: *behind-proxy
    ports: ["127.0.0.1::8301"]
  checkout-2:
    <<: *behind-proxy
    ports: ["127.0.0.1::8101"]
  loadtest:
    environment:
      <<: *proxy
      # Makes the README's comparison short. With so few buyers, the race needs a delay.
      LOADTEST_WIDEN_MS: 10
      LOADTEST_ROUNDS: 1
      LOADTEST_BUYERS: 20
      LOADTEST_CAPACITY: 10
      LOADTEST_NO_STORM: "true"
      LOADTEST_EXPERIMENTS: all
