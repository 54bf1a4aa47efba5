name: pause
title: the node that has borrowed most is paused for five seconds
why: >
  A paused process cannot observe time passing. When it resumes, its first request must
  find all loans expired, and no tokens accumulated during the pause.
ci: true
load:
  - {class: confirmed, rate: 40%}
  - {class: uncleared, rate: 30%}
  - {class: uncleared, nodes: [fra], rate: 80%}
phases:
  - {name: calm, length: 4s}
  - {name: paused, length: 5s}
  - {name: after, length: 7s}
faults:
  - {kind: pause, in: paused, nodes: [fra]}
claims:
  - {kind: bound-kept}
  - {kind: reconverged, fault: pause, within: 5s}
  - {kind: silence}
  - {kind: errors, nodes: [ams, iad, gru, sin]}
