# With LAST_TICKET_IMAGE, Compose builds this file if the image is missing. It only pulls the image, so a wrong name gives an
# error instead of a long compilation.
ARG IMAGE=last-ticket:local
FROM $IMAGE AS shop

# The stage `workshop` of the main Dockerfile, with the programs of that image.
FROM debian:trixie-slim AS workshop
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates libatomic1 python3 redis-server \
 && rm -rf /var/lib/apt/lists/*
COPY --from=node:26-trixie-slim /usr/local/bin/node /usr/local/bin/
COPY --from=shop /usr/local/bin/ /usr/local/bin/

FROM shop
