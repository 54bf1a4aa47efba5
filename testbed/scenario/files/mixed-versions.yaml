name: mixed-versions
title: two of the five nodes run an older version, through a change of the limit
why: >
  During a rolling upgrade, the cluster runs two versions. They must read each other's
  gossip rows, agree on one view, and complete a configuration change together.
cluster:
  older: {commit: eb9d0e4, nodes: [fra, gru]}
# even, so that the nodes' views stabilize and can be compared
load:
  - {class: confirmed, rate: 40%, even: true}
  - {class: uncleared, rate: 40%, even: true}
  - {class: uncleared, nodes: [fra], rate: 50%, even: true}   # an old node borrows from new nodes
phases:
  - {name: mixed, length: 7s}
  - {name: changed, length: 9s, load: [{class: uncleared, nodes: [sin], rate: 50%, even: true}]}
faults:
  - {kind: apply, in: changed, edit: {limit: 1600/s}, via: gru}
claims:
  - {kind: bound-kept}
  - {kind: in-force, fault: apply, within: 2s}
  - {kind: digest, fault: apply, within: 4s}
  - {kind: live, fault: apply, within: 2s}
  - {kind: idle, phase: mixed, most: 10%}
  - {kind: silence}
  - {kind: errors}
