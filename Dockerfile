# Epoxy's image, for amd64 and arm64:
#   docker build --tag epoxy .
#   docker buildx build --platform linux/amd64,linux/arm64 --tag REGISTRY/epoxy:VERSION --push .
# It runs with a read-only root file system and a writable /tmp. With Podman or Buildah, `--format docker` keeps the health check.

# Another base needs Node, npm, a shell and glibc. Temporal's SDK has no binary for musl, so Alpine does not work.
ARG BASE=docker.io/library/node:24-bookworm-slim

# No stage has a --platform. Buildah before 1.40 applies it to all later stages, and the image would get the builder's binaries.
FROM ${BASE} AS build
WORKDIR /src
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts
COPY . .
# chmod: the checkout may have been made with a umask that excludes the image's user.
RUN node scripts/build.mjs \
 && mkdir /out \
 && cp -r --parents LICENSE package.json cli/epoxy.mjs scripts/build.mjs deploy dist /out \
 && chmod -R a+rX /out \
 && chmod a+x /out/cli/epoxy.mjs

# npm installs only the target platform's optional packages. Temporal's core bridge has all platforms, and its Rust sources, in one package.
FROM ${BASE} AS packages
WORKDIR /opt/epoxy
COPY package.json package-lock.json .npmrc ./
RUN npm ci --omit=dev --ignore-scripts \
 && cd node_modules/@temporalio/core-bridge \
 && target="$(node -p 'require("./common.js").getPrebuiltTargetName()')" \
 && find releases -mindepth 1 -maxdepth 1 ! -name "$target" -exec rm -r {} + \
 && rm -rf sdk-core bridge-macros src Cargo.* \
 && test -f "releases/$target/index.node"

FROM ${BASE}
LABEL org.opencontainers.image.title="Epoxy" \
      org.opencontainers.image.description="Geo-distributed, strongly consistent key-value store on EPaxos*" \
      org.opencontainers.image.licenses="Apache-2.0"
# The core bridge verifies Temporal's certificate against the system's CA certificates. The slim image has none, so it gets those of Node.
RUN echo 'epoxy:x:10001:10001::/nonexistent:/usr/sbin/nologin' >> /etc/passwd \
 && echo 'epoxy:x:10001:' >> /etc/group \
 && ln -s /opt/epoxy/cli/epoxy.mjs /usr/local/bin/epoxy \
 && if [ ! -s /etc/ssl/certs/ca-certificates.crt ]; then \
      mkdir -p /etc/ssl/certs && node -p 'tls.rootCertificates.join("\n")' > /etc/ssl/certs/ca-certificates.crt; \
    fi
COPY --from=packages /opt/epoxy/node_modules /opt/epoxy/node_modules
COPY --from=build /out /opt/epoxy
ENV NODE_ENV=production \
    EPOXY_API_LISTEN=0.0.0.0:7110 \
    EPOXY_PEER_LISTEN=0.0.0.0:7111 \
    EPOXY_METRICS_LISTEN=0.0.0.0:7119
# A number, so that Kubernetes can verify runAsNonRoot.
USER 10001:10001
EXPOSE 7110 7111 7119
# A datacenter that waits for `epoxy init` is healthy, so that `docker compose up --wait` returns before the cluster is formed.
HEALTHCHECK --interval=10s --timeout=10s --start-period=2m --retries=3 CMD ["epoxy", "health", "--allow-joining"]
ENTRYPOINT ["epoxy"]
CMD ["start"]
