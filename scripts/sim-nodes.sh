#!/usr/bin/env bash
# Runs the randomized simulation of complete nodes: sim-nodes.sh TEST_BINARY FROM SEEDS JOBS [flags of the test].
# Seeds run in batches, each in a process with one thread, because virtual time gains nothing from
# more threads. The output of a batch that fails stays in bin/sim-nodes.
set -euo pipefail
binary=$1 from=$2 seeds=$3 jobs=$4
shift 4
out=bin/sim-nodes end=$((from + seeds)) size=$((seeds / jobs < 25 ? (seeds + jobs - 1) / jobs : 25)) began=$SECONDS
rm -rf "$out" && mkdir -p "$out"

batch() {
  local first=$1 count=$((end - $1 < size ? end - $1 : size))
  shift
  if GOMAXPROCS=1 "$binary" -test.timeout 10m -test.run UnderRandomFaults -from "$first" -seeds "$count" "$@" >"$out/$first.log" 2>&1; then
    rm "$out/$first.log"
  fi
  if (((first - from + count) % 500 == 0)); then
    echo "sim-nodes: $((first - from + count)) of $seeds seeds after $((SECONDS - began)) s"
  fi
}

# summarize prints each broken rule with its seeds, and the seeds and batches that failed otherwise.
summarize() {
  awk '
    function note(rule, seed) { seeds[rule] = seeds[rule] " " seed }
    function flush() { if (open != "") note("an error outside the rules", open); open = "" }
    /^ *--- FAIL: .*\/[0-9]+ / { flush(); open = $3; sub(/.*\//, "", open) }
    /^(panic|fatal error): / { note("a crash or timeout of the test", FILENAME) }
    match($0, /seed [0-9]+ breaks the rule [^:]*/) {
      rule = substr($0, RSTART, RLENGTH); split(rule, words); sub(/.* breaks the rule /, "", rule)
      note(rule, words[2]); open = ""
    }
    END { flush(); for (rule in seeds) print "  " rule ":" seeds[rule] }' "$@" | sort
}

for ((first = from; first < end; first += size)); do
  if (($(jobs -rp | wc -l) >= jobs)); then wait -n; fi
  batch "$first" "$@" &
done
wait

failed=("$out"/*.log)
if [[ -e ${failed[0]} ]]; then
  head -n 400 "${failed[0]}"
  echo "sim-nodes: FAILED in ${#failed[@]} batches, whose output is in $out. The seeds, by rule:"
  summarize "${failed[@]}"
  exit 1
fi
echo "sim-nodes: ok, $seeds seeds from $from in $((SECONDS - began)) s"
