# Publishes the lock cluster's client ports on 127.0.0.1, for programs outside Docker:
#
#   docker compose -f docker-compose.yml -f docker-compose.locks.yml up -d --wait
#
# They are closed by default, because before Engine 28, Docker lets the local network reach them too. See
# docs/install.md#published-ports. If you also use docker-compose.separate.yml, name it after this file.
services:
  inventory-1: &member-1
    ports: ["127.0.0.1:${LOCK_1_PORT:-8501}:8501"]
  billing-1: &member-2
    ports: ["127.0.0.1:${LOCK_2_PORT:-8502}:8501"]
  checkout-1: &member-3
    ports: ["127.0.0.1:${LOCK_3_PORT:-8503}:8501"]

  lock-1: *member-1
  lock-2: *member-2
  lock-3: *member-3
