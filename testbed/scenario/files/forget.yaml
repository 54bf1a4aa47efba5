name: forget
title: iad dies and is removed with subak forget
why: >
  A dead node's base is unusable until an operator removes the node. The base must then
  become available again, but only after all loans of that node have expired.
load:
  - {class: confirmed, rate: 40%}
  - {class: uncleared, rate: 35%}
  - {class: uncleared, nodes: [iad], rate: 60%}   # borrows before it dies
phases:
  - {name: calm, length: 3s}
  - {name: dead, length: 9s}
  - {name: gone, length: 4s, load: [{class: uncleared, nodes: [ams, fra, gru, sin], rate: 70%}]}
faults:
  - {kind: kill, at: 3s, nodes: [iad]}             # to the end of the run
  - {kind: forget, in: dead, at: 1s, nodes: [iad]}
claims:
  - {kind: bound-kept}
  - {kind: in-force, fault: forget, within: 8s}
  - {kind: idle, phase: gone, most: 4%}
  - {kind: silence}
  - {kind: errors}
