name: takeover-kill-50
title: one of four nodes is killed under twice the load, with a takeover of 50%
why: >
  The other three nodes must use seven eighths of the budget, because they may not take
  over the hard half of the killed node's base.
group: takeover
ci: true
topology: four
budget: {limit: 600/s, takeover: 50%}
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
