# A trial cluster of three nodes on one machine. This file has not been run with a container engine.
# test/full/project/ops.test.ts runs the same three commands as processes.
#
#     docker build -f ops/Dockerfile -t hearsay:local .
#     export HEARSAY_KEY=$(docker run --rm --entrypoint hearsay hearsay:local key create)
#     docker compose -f ops/compose.yaml up
#
# Each node saves the key in its volume at its first start. The ports are published on loopback only. Requests through
# them need a token, as from `docker compose -f ops/compose.yaml exec ann hearsay token create me --mode admin`.

x-node: &node
  image: hearsay:local
  build:
    context: ..
    dockerfile: ops/Dockerfile
  environment:
    HEARSAY_KEY: ${HEARSAY_KEY:?set it to the cluster key; see docs/lan/OPERATIONS.md}
  init: true
  restart: on-failure
  stop_grace_period: 20s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  ann:
    <<: *node
    command: --name ann --address http://ann:7717 --join http://bob:7717 http://cem:7717
    volumes: ["ann:/data"]
    ports: ["127.0.0.1:7717:7717"]
  bob:
    <<: *node
    command: --name bob --address http://bob:7717 --join http://ann:7717 http://cem:7717
    volumes: ["bob:/data"]
    ports: ["127.0.0.1:7718:7717"]
  cem:
    <<: *node
    command: --name cem --address http://cem:7717 --join http://ann:7717 http://bob:7717
    volumes: ["cem:/data"]
    ports: ["127.0.0.1:7719:7717"]

volumes:
  ann:
  bob:
  cem:
