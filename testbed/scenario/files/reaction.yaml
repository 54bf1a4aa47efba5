name: reaction
title: a demand step at one of 22 cities, twenty times
why: >
  Capacity must reach new demand within about one round trip of the farthest pair, 282
  ms.
topology: cities22
watch: 1s   # steps are timed separately, and polling 22 nodes often costs CPU
budget: {limit: 1100/s}
# even: at about ten requests/s per node, random arrivals would change demand every tick
load:
  - {class: confirmed, rate: 20%, even: true}
  - {class: uncleared, rate: 20%, even: true}
phases:
  - {name: start, length: 5s}
steps:
  count: 20
  gap: 1600ms
  rest: 700ms
  class: confirmed
  nodes: [fra, sin, iad, gru, nrt, lhr, sea, bom, syd, mia]
  rate: 30%
claims:
  - {kind: reaction, within: 500ms, p95: 800ms}
