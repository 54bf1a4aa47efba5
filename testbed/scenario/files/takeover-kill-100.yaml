name: takeover-kill-100
title: one of four nodes is killed under twice the load, with a takeover of 100%
why: >
  The other three nodes must use the entire budget after one term, and return the killed
  node's base promptly when it restarts.
group: takeover
topology: four
budget: {limit: 600/s, takeover: 100%}
load:
  - {class: confirmed, rate: 120%, even: true}
  - {class: uncleared, rate: 80%, even: true}
phases:
  - {name: calm, length: 2s}
  - {name: dead, length: 8s}
  - {name: back, length: 6s}
faults:
  - {kind: kill, in: dead, nodes: [ams]}
claims:
  - {kind: bound-kept}
  - {kind: taken-over, fault: kill, within: 4s}
  - {kind: base-back, fault: kill, within: 4s}
  - {kind: errors}
