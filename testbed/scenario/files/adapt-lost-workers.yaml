name: adapt-lost-workers
title: the origin loses three of its four workers under a flood, and gets them back
why: >
  A fixed limit keeps sending the rate that the origin handled before, so its queue
  grows until every response is late. With adapt, the nodes must find the lower rate
  from latency alone, refuse the lower class, and later return to the limit.
group: adapt
budget: {limit: 400/s, adapt: true}
backends:
  - {at: fra, capacity: 160%}
variants:
  - {name: fixed-limit, lengths: {calm: 2s, falling: 1500ms, weak: 1500ms, rising: 3s, back: 100ms}}
  - {name: subak}
load:
  - {class: confirmed, rate: 20%}
  - {class: uncleared, rate: 100%}
phases:
  - {name: calm, length: 6s}
  - {name: falling, length: 14s}
  - {name: weak, length: 8s}
  - {name: rising, length: 15s}
  - {name: back, length: 3s}
faults:
  - {kind: lose-workers, nodes: [fra], in: falling, through: weak}
claims:
  - {kind: faster, phase: weak, than: fixed-limit, most: 25%}
  # The origin can still serve 40 % of the limit, a third of the load. The bound is nine tenths of that.
  - {kind: served, phase: weak, least: 30%}
  - {kind: served, class: confirmed, phase: weak, least: 94%}
  - {kind: idle, phase: back, most: 6%}
  - {kind: bound-kept}
