name: key-rotation
title: the gossip key is replaced in three rolling steps
why: >
  During the rotation, nodes encrypt with different keys. Two nodes that could not
  decrypt each other's messages would lose their loans.
topology: four
load:
  - {class: confirmed, rate: 40%}
  - {class: uncleared, rate: 30%}
  - {class: uncleared, nodes: [ams], rate: 50%}
phases:
  - {name: calm, length: 2s}
  - {name: rotation, length: 58s} # 12 restarts, each with a term of quarantine after its handover
faults:
  - {kind: rotate, in: rotation, every: 1s}
claims:
  - {kind: bound-kept}
  - {kind: served, class: confirmed, phase: rotation, least: 90%}
  - {kind: ready, fault: rotate}
  - {kind: live, fault: rotate, within: 5s}
  - {kind: silence}
  - {kind: errors}
