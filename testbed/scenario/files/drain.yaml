name: drain
title: fra gets SIGTERM while one of its responses never ends
why: >
  A request that never ends must not delay the leave message or keep the process
  alive.
load:
  - {class: confirmed, rate: 40%}
  - {class: uncleared, rate: 30%}
  - {class: uncleared, nodes: [fra], rate: 60%}
phases:
  - {name: calm, length: 4s}
  - {name: draining, length: 13s}
  - {name: back, length: 7s}
faults:
  - {kind: stream, at: 1s, for: 23s, nodes: [fra], class: confirmed}
  - {kind: stop, in: draining, nodes: [fra]}
claims:
  - {kind: bound-kept}
  - {kind: leave-seen, fault: stop, within: 2s}
  - {kind: exit, fault: stop, within: 12s}   # 8 s to drain, and up to 1.5 s to announce the leave
  - {kind: ready, fault: stop}
  - {kind: silence}
  - {kind: errors}
