# docs/kubernetes.md has examples.

# The image of the repository's Dockerfile. To change it, see docs/kubernetes.md#back-up-upgrade-and-restore
image: last-ticket:local

# Pods of each service, from 1 to 10. Without a number, a new shop gets 2, and an upgrade keeps what `kubectl scale` has set.
replicas:
  inventory:
  billing:
  checkout:

postgres:
  # Your own server instead of the bundled one, such as postgres://me@db.example:5432/shop?sslmode=require.
  # The databases are then shop_inventory, shop_billing, shop_checkout and shop_gateway.
  url: ""
  # The Secret with the password for that URL, in the namespace of the shop.
  passwordSecret:
    name: ""
    key: password
  # The image of the bundled server.
  image: postgres:17-trixie

# The longest round trip that you expect between the members of the lock cluster, such as 800ms or 1.5s. At most 2s. Empty means
# 300ms. A longer one makes the members wait longer before they replace a leader.
maxRoundTrip: ""

# Variables for all programs of the shop, such as RUST_LOG. `last-ticket inventory --help` lists those of inventory. The chart does
# not notice a misspelled name. To remove a variable that you have added, upgrade with --reset-values and your other values.
env:
  ENABLE_FAULTS: true # for the talk and the comparison; never in production
  WORKER_THREADS: 1 # the fastest choice where all pods share a few cores

# More host names of the box office, such as that of your Ingress.
allowedHosts: []

# Your own Secret instead of the random one, in the namespace of the shop. It needs the keys presenter, lock-peers, lock-clients
# and lock-admin, and postgres for the bundled server.
existingSecret: ""

networkPolicy:
  # Lets other pods reach only the box office. With false, each pod of the cluster can call the services, which trust their callers.
  enabled: true

# The pods of this namespace may call the ports that have /metrics.
prometheusNamespace: ""

# For each container. The requests are equal because a larger share of the processor for inventory and PostgreSQL hides the race.
resources:
  requests:
    cpu: 50m
    memory: 64Mi

# For each pod, so a change restarts everything.
podAnnotations: {}
