name: reaction-loss
title: demand steps at one of 22 cities, with a fifth of all packets lost
why: >
  On lossy links, a gossip row that requests capacity is sent twice. Waiting for the
  next tick instead would double the reaction time.
topology: cities22
watch: 1s   # steps are timed separately, and polling 22 nodes often costs CPU
links: {loss: 20%}
budget: {limit: 1100/s}
# even: at about ten requests/s per node, random arrivals would change demand every tick
load:
  - {class: confirmed, rate: 20%, even: true}
  - {class: uncleared, rate: 20%, even: true}
phases:
  - {name: start, length: 5s}
steps:
  count: 13
  gap: 2400ms
  rest: 800ms
  class: confirmed
  nodes: [fra, sin, iad, gru, nrt, lhr, sea, bom, syd, mia]
  rate: 30%
claims:
  - {kind: reaction, within: 900ms}
