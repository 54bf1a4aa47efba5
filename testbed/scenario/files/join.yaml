name: join
title: sin is started and added while the others are under a flood
why: >
  Bases must shrink at four nodes before one grows at the fifth. In between, capacity
  could be counted twice, or the new node could wait forever.
absent: [sin]
load:
  - {class: confirmed, rate: 40%}
  - {class: uncleared, rate: 30%}
  - {class: uncleared, nodes: [fra], rate: 50%}
phases:
  - {name: calm, length: 3s}
  - name: joining
    length: 12s
    load:
      - {class: confirmed, nodes: [sin], rate: 10%}   # clients arrive once sin has joined
      - {class: uncleared, nodes: [sin], rate: 20%}
faults:
  - {kind: join, in: joining, nodes: [sin]}
claims:
  - {kind: bound-kept}
  - {kind: in-force, fault: join, within: 6s}
  - {kind: ready, fault: join, within: 8s}
  - {kind: live, fault: join, within: 3s}
  - {kind: silence}
  - {kind: errors}
