# Runs a node in a container. This file has not been built with a container engine. Its steps were run individually, and
# test/full/project/ops.test.ts builds and runs a node from the files that it copies.
#
#     docker build -f ops/Dockerfile -t hearsay:local .
#     docker run -v hearsay:/data -p 7717:7717 -e HEARSAY_KEY hearsay:local --address http://HOST:7717 --join http://OTHER:7717
#
# Pass --join and --address: containers do not forward multicast, and other machines cannot reach their addresses.

FROM node:26-bookworm-slim AS build
WORKDIR /build
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts
COPY tsconfig.json tsconfig.build.json rolldown.config.ts ./
COPY bench ./bench
COPY bin ./bin
COPY bundling ./bundling
COPY crdts ./crdts
COPY src ./src
# The build also compiles the benchmarks, which import from here.
COPY test/support ./test/support
RUN npm run build && npm prune --omit=dev --ignore-scripts

FROM node:26-bookworm-slim
ENV NODE_ENV=production
WORKDIR /app
COPY --from=build /build/package.json ./
COPY --from=build /build/node_modules ./node_modules
COPY --from=build /build/dist/node ./dist/node
COPY --from=build /build/dist/bin ./dist/bin
COPY --from=build /build/dist/browser ./dist/browser
COPY --from=build /build/dist/console ./dist/console
# The base image provides the user `node`. A new volume inherits the owner of /data.
RUN install -d -o node -g node -m 700 /data && ln -s /app/dist/bin/hearsay.js /usr/local/bin/hearsay
USER node
VOLUME /data
EXPOSE 7717
# This works with and without --tls-cert. With another --port, set HEARSAY_URL.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["hearsay", "health"]
ENTRYPOINT ["hearsay", "start", "--dir", "/data", "--host", "0.0.0.0", "--port", "7717"]
