name: steer-flash-crowd
title: a flash crowd in Europe exceeds the capacity of the backend in fra
why: >
  Routing to the nearest backend builds a queue, and a split by capacity sends most
  requests across an ocean. Steering must send only the excess to distant backends, and
  keep the budget.
group: steering
budget: {limit: 600/s}
backends:
  - {at: fra, capacity: 50%}
  - {at: iad, capacity: 50%}
  - {at: sin, capacity: 35%}
variants:
  - {name: by-capacity, lengths: {calm: 2s, flood: 100ms}}
  - {name: nearest, lengths: {calm: 2s, flood: 100ms}}
  - {name: subak}
load:
  - {class: confirmed, rate: 50%}
phases:
  - {name: calm, length: 4s}
  - name: crowd
    length: 8s
    load:
      - {class: uncleared, nodes: [ams, fra], rate: 38%}
  - name: flood
    length: 4s
    load:
      - {class: uncleared, nodes: [ams, fra], rate: 80%}
claims:
  - {kind: faster, phase: crowd, than: by-capacity, most: 80%}
  - {kind: faster, phase: crowd, than: nearest, most: 60%}
  - {kind: served, phase: crowd, least: 95%}
  - {kind: capacity-kept, within: 2s}
  - {kind: bound-kept}
  - {kind: errors}
