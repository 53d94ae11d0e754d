# The image has four programs: last-ticket (all services of the shop), lock-node, lockctl and loadtest. The load
# scripts are in /scripts.

# Keeps only what decides which dependencies are built: manifests, cargo's settings, and empty programs instead of the
# code. So an edited source file does not change the result of this stage, and Docker reuses the dependencies below.
# Each empty file has a doc comment, or the compiler would warn about it. libs/no-public-cas stays, because sqlx depends on it.
FROM rust:1.100-slim-trixie AS manifests
WORKDIR /src
COPY . .
RUN find . ! -type d ! -name Cargo.toml ! -name Cargo.lock ! -path './.cargo/*' \
        ! -path '*/src/lib.rs' ! -path '*/src/main.rs' -delete \
 && find . -type d -empty -delete \
 && for lib in $(find . -name lib.rs ! -path './libs/no-public-cas/*'); do echo '//! Empty.' >"$lib"; done \
 && for main in $(find . -name main.rs); do printf '//! Empty.\nfn main() {}\n' >"$main"; done

FROM rust:1.100-slim-trixie AS build
# A folder with programs that are built already. `.ci/run` uses it, to build them only once.
ARG PROGRAMS
# A profile of Cargo.toml: `demo` compiles sooner, and `release` sells faster.
ARG PROFILE=demo
WORKDIR /src
RUN case $PROFILE in demo|release) ;; *) echo "the build profile is demo or release, not $PROFILE" >&2; exit 2 ;; esac
COPY --from=manifests /src .
RUN [ -n "$PROGRAMS" ] || cargo build --profile "$PROFILE" --locked -p last-ticket -p lock-node -p lockctl -p loadtest
COPY . .
# Cargo compares file times, and those of the sources are older than the empty programs. Files that the build has generated
# stay as they are, or their crates would be built again.
RUN [ -n "$PROGRAMS" ] || { find . -path ./target -prune -o -name '*.rs' ! -path './libs/no-public-cas/*' -exec touch {} + \
 && cargo build --profile "$PROFILE" --locked -p last-ticket -p lock-node -p lockctl -p loadtest; }
RUN mkdir /out \
 && for program in last-ticket lock-node lockctl loadtest; do \
      install -s -m 755 "${PROGRAMS:-target/$PROFILE}/$program" /out/ || exit 1; \
    done

# A second image, for `docker compose run --rm workshop`. docker/ready/Dockerfile has the same stage.
FROM debian:trixie-slim AS workshop
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates libatomic1 python3 redis-server \
 && rm -rf /var/lib/apt/lists/*
COPY --from=node:26-trixie-slim /usr/local/bin/node /usr/local/bin/
COPY --from=build /out/ /usr/local/bin/

# The final file system: the programs, the C library, the certificates that TLS clients trust, and busybox and setpriv for the
# shell commands of docker-compose.yml.
FROM debian:trixie-slim AS files
RUN apt-get update && apt-get install -y --no-install-recommends busybox-static ca-certificates
COPY --from=build /out/ /out/usr/local/bin/
COPY docker/loadtest-as-owner /out/bin/
COPY loadtest/scripts /out/scripts
RUN mkdir -p /owned/data /owned/secrets /owned/report \
 && mkdir -m 1777 /out/tmp \
 && chmod -R a+rX /out \
 && chmod 755 /out/bin/loadtest-as-owner \
 && cp "$(command -v busybox)" "$(command -v setpriv)" /out/bin/ \
 && cp -L --parents /etc/ssl/certs/ca-certificates.crt /out \
 && for tool in sh cat head mv stat tail test tr wget; do ln -s busybox "/out/bin/$tool"; done \
 && ldd /out/bin/setpriv /out/usr/local/bin/* | grep -o '/[^ ]*[.]so[^ ]*' | sort -u | xargs -I {} cp -L --parents {} /out

FROM scratch
COPY --from=files /out/ /
COPY --from=files --chown=10001:10001 /owned/ /
USER 10001:10001
WORKDIR /data
CMD ["last-ticket", "--data-dir", "/data"]
