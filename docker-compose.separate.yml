# Runs the lock cluster members in their own containers, lock-1 to lock-3, instead of embedding them. Both layouts use the same
# volumes, so you can switch between them. Needs Compose 2.24.4 or newer.
#
#   export COMPOSE_FILE=docker-compose.yml:docker-compose.separate.yml
#   docker compose up -d --build --wait
#   docker compose kill lock-1               crash one member without stopping a service
services:
  lock-1:
    scale: 1
  lock-2:
    scale: 1
  lock-3:
    scale: 1

  inventory-1:
    command: last-ticket inventory
    networks: !override [default]
    ports: !override [] # those of docker-compose.locks.yml
    volumes: !override ["secrets:/secrets:ro"]
  billing-1:
    command: last-ticket billing
    networks: !override [default]
    ports: !override []
    volumes: !override ["secrets:/secrets:ro"]
  checkout-1:
    command: last-ticket checkout
    networks: !override [default]
    ports: !override []
    volumes: !override ["secrets:/secrets:ro"]
