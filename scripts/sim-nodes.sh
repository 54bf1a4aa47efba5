#!/usr/bin/env bash
# Runs the randomized simulation of complete nodes: sim-nodes.sh TEST_BINARY FROM SEEDS JOBS [flags of the test].
# Seeds run in batches, each in a process with one thread, because virtual time gains nothing from
# more threads. The output of a batch that fails stays in bin/sim-nodes.
set -euo pipefail
binary=$1 from=$2 seeds=$3 jobs=$4
shift 4
out=bin/sim-nodes end=$((from + seeds)) size=25 began=$SECONDS
rm -rf "$out" && mkdir -p "$out"

batch() {
  local first=$1 count=$((end - $1 < size ? end - $1 : size))
  shift
  if GOMAXPROCS=1 "$binary" -test.timeout 10m -from "$first" -seeds "$count" "$@" >"$out/$first.log" 2>&1; then
    rm "$out/$first.log"
  else
    grep -oE 'seed [0-9]+ breaks the rule .*' "$out/$first.log" || echo "seeds from $first: FAILED, see $out/$first.log"
  fi
  if (((first - from + count) % 500 == 0)); then
    echo "sim-nodes: $((first - from + count)) of $seeds seeds after $((SECONDS - began)) s"
  fi
}

for ((first = from; first < end; first += size)); do
  if (($(jobs -rp | wc -l) >= jobs)); then wait -n; fi
  batch "$first" "$@" &
done
wait

failed=("$out"/*.log)
if [[ -e ${failed[0]} ]]; then
  head -n 400 "${failed[0]}"
  echo "sim-nodes: FAILED in ${#failed[@]} batches, whose output is in $out"
  exit 1
fi
echo "sim-nodes: ok, $seeds seeds from $from in $((SECONDS - began)) s"
