# To replace a pinned image, pass --build-arg BASE=... or ETCD=...
# Their defaults are in the FROM lines, because buildah 1.28 skips a stage that only the default of an ARG names.
ARG BASE
ARG ETCD
# The job reports the version in package.json. The build fails if this one differs.
ARG VERSION=0.6.3

# The pins are in FROM lines, because Dependabot does not read ARG. A release's provenance records their digests.
FROM docker.io/library/node:26.15.1-bookworm-slim AS pinned-node
# Provides etcdutl, which creates a member's data directory for `restore`. Version 3.6 reads snapshots of etcd 3.5 to 3.7.
# After changing it, run `npm run notices`.
FROM quay.io/coreos/etcd:v3.6.18 AS pinned-etcd

FROM ${ETCD:-pinned-etcd} AS etcd

FROM ${BASE:-pinned-node} AS build
WORKDIR /build
COPY package.json package-lock.json ./
# Install scripts are for development only. The build fails if the Node of BASE is too old.
RUN npm ci --engine-strict --ignore-scripts --no-audit --no-fund --no-update-notifier
COPY LICENSE tsconfig.json ./
COPY build build
COPY chart/files chart/files
COPY src src
RUN node build/bundle.ts /app
WORKDIR /app
ARG VERSION
RUN own=$(node -p 'require("./package.json").version') && test "$VERSION" = "$own" \
 || { echo "VERSION is $VERSION but package.json has $own: set both to the same version" >&2; exit 1; }
# Fills Node's compile cache, which halves the start time: a run that finds no etcd (exit code 3) loads the same code as a
# real one, and load-all.ts loads the rest. Node needs a cache directory for each uid, and cannot create one at run time;
# these are the uids that the chart uses. Any other uid, or a CPU with other features than the builder's, starts without it.
# All users can read the files and only root can write them, regardless of their modes in the build context.
RUN ETCDCTL_ENDPOINTS=http://127.0.0.1:1 ETCDCTL_DIAL_TIMEOUT=1s NODE_COMPILE_CACHE=/app/.compile-cache \
    node --import /build/build/load-all.ts lib/main.js; test $? -eq 3 \
 && cd .compile-cache && for cache in *-0; do ln -s "$cache" "${cache%-0}-65532"; done \
 && chmod -R a+rX,go-w /app
COPY --from=etcd /usr/local/bin/etcdutl /image/usr/local/bin/etcdutl
# Fails if a component has no license text.
RUN sh /build/build/image-root.sh /image $(find /app -name '*.node') \
 && node /build/build/notices/image.ts /image /app

# The final image contains only what is needed at run time.
FROM scratch
COPY --from=build /image /
ENV PATH=/usr/local/bin:/usr/bin:/bin NODE_ENV=production NODE_COMPILE_CACHE=/app/.compile-cache
WORKDIR /app
COPY --from=build /app /app
# Numeric, so that Kubernetes can verify runAsNonRoot.
USER 65532:65532
# SIGUSR1 would open Node's inspector. With hostNetwork, anyone on the node could then run code in the container.
ENTRYPOINT ["node", "--disable-sigusr1", "lib/main.js"]
# These come last because they change with every commit, so the layers above stay cached.
ARG BASE
ARG VERSION
ARG REVISION=unknown
ARG CREATED=1970-01-01T00:00:00Z
LABEL org.opencontainers.image.title="etcd-upkeep" \
      org.opencontainers.image.description="Backs up, compacts and defragments an etcd cluster, and removes nothing before a verified backup exists" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.url="https://github.com/no.owner/etcd-upkeep" \
      org.opencontainers.image.source="https://github.com/no.owner/etcd-upkeep" \
      org.opencontainers.image.documentation="https://github.com/no.owner/etcd-upkeep#readme" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.created="${CREATED}" \
      org.opencontainers.image.base.name="${BASE}"
