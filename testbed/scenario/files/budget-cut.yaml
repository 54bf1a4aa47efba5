name: budget-cut
title: the limit is halved under twice the load it allows, and restored
why: >
  Loans above the new bases are outstanding when the limit is cut. A node must apply the
  cut as soon as it receives it, but the increase only when all nodes have received it.
load:
  - {class: confirmed, rate: 60%}
  - {class: uncleared, rate: 40%}
  - {class: uncleared, nodes: [gru], rate: 60%}
phases:
  - {name: full, length: 4s}
  - {name: half, length: 6s}
  - {name: restored, length: 6s}
faults:
  - {kind: apply, name: cut, in: half, edit: {limit: 1000/s}}
  - {kind: apply, name: raise, in: restored, edit: {limit: 2000/s}}
claims:
  - {kind: bound-kept}
  - {kind: in-force, fault: cut, within: 1s}
  - {kind: in-force, fault: raise, within: 2s}
  - {kind: idle, phase: full, most: 5%}
  - {kind: idle, phase: half, most: 5%}
  - {kind: idle, phase: restored, most: 10%}   # includes the time that the increase takes
  - {kind: silence}
  - {kind: errors}
