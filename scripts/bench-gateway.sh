#!/usr/bin/env bash
# bench-gateway.sh PROGRAM: benchmark the gateway against LiteLLM's proxy. Everything
# runs in a network namespace that has only loopback, so LiteLLM cannot reach the network.
set -euo pipefail
other=$(command -v "${1:?name the program litellm, as in make bench-gateway LITELLM=/opt/env/bin/litellm}")
other=$(realpath -s "$other")
cd "$(dirname "$0")/.."
go=${GO:-go}
CGO_ENABLED=0 "$go" build -trimpath -o bin/subak-peers ./cmd/node
(cd testbed/peers && CGO_ENABLED=0 "$go" build -trimpath -o ../../bin/bench-gateway ./gateway)
exec unshare --map-root-user --net sh -c 'ip link set lo up && exec "$@"' sh bin/bench-gateway "$PWD/bin/subak-peers" "$other"
