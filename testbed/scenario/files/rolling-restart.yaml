name: rolling-restart
title: every node is restarted, one each four seconds, under a flood
why: >
  This is a routine deployment. Each node must return the capacity that it borrowed,
  restart from its persisted state, and be out of service for no longer than a lease.
load:
  - {class: confirmed, rate: 40%}
  - {class: uncleared, rate: 25%}
  - {class: uncleared, nodes: [fra], rate: 60%}
phases:
  - {name: calm, length: 3s}
  - {name: rolling, length: 20s}
  - {name: after, length: 5s}
faults:
  - {kind: restart, in: rolling, every: 4s}
claims:
  - {kind: bound-kept}
  - {kind: ready, fault: restart}
  - {kind: live, fault: restart, within: 6s}
  - {kind: idle, phase: after, most: 4%}
  - {kind: silence}
  - {kind: errors}
