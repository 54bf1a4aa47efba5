name: poison
title: hostile bytes, broken, foreign, outdated and conflicting configurations
why: >
  One bad piece of shared state must not take down every location at once. The node that
  receives invalid input must refuse it, and all nodes must keep the configuration that
  is in force.
load:
  - {class: confirmed, rate: 40%}
  - {class: uncleared, rate: 30%}
  - {class: uncleared, nodes: [fra], rate: 60%}
phases:
  - {name: calm, length: 3s}
  - {name: edited, length: 3s}
  - {name: poisoned, length: 10s}
  - {name: after, length: 3s}
faults:
  # makes the initial configuration outdated
  - {kind: apply, in: edited, edit: {classes: [{name: confirmed, reserve: 50%}, {name: uncleared, reserve: 50%}]}}
  - {kind: poison, in: poisoned, poison: [garbage, broken-file, foreign-file, old-file, conflict]}
claims:
  - {kind: bound-kept}
  - {kind: refused, fault: poison}
  - {kind: counter-at-least, counter: budget_node_dropped_total, count: 1}
  - {kind: live, fault: poison, within: 3s}
  - {kind: idle, phase: after, most: 4%}
  - {kind: silence}
  - {kind: errors}
