name: steer-lost-backend
title: the backend in iad dies under a flood, and comes back
why: >
  The two other backends cannot serve the entire limit. The nodes must stop using the
  dead backend, refuse the lower class instead of overloading the others, and use the
  backend again when it recovers.
group: steering
budget: {limit: 600/s}
backends:
  - {at: fra, capacity: 50%}
  - {at: iad, capacity: 50%}
  - {at: sin, capacity: 35%}
load:
  - {class: confirmed, rate: 40%}
  - {class: uncleared, rate: 75%}
phases:
  - {name: flood, length: 4s}
  - {name: dying, length: 2s}
  - {name: dead, length: 6s}
  - {name: returning, length: 3s}
  - {name: back, length: 3s}
faults:
  - {kind: lose-backend, nodes: [iad], in: dying, through: dead}
claims:
  - {kind: ejected, fault: lose-backend, within: 1s}
  - {kind: capacity-kept, phase: dead, within: 2s}
  - {kind: served, class: confirmed, phase: dead, least: 94%}
  - {kind: errors, phase: dead}
  - {kind: idle, phase: back, most: 6%}
  - {kind: bound-kept}
