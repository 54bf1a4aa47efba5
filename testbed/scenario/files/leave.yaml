name: leave
title: gru is taken out of the roster and then stopped
why: >
  The node's base may go to the other nodes only after it has stopped using it. No
  request that it has accepted may fail.
load:
  - {class: confirmed, rate: 40%}
  - {class: uncleared, rate: 30%}
  - {class: uncleared, nodes: [ams], rate: 60%}
phases:
  - {name: calm, length: 3s}
  - {name: leaving, length: 6s}
  - {name: gone, length: 4s}
faults:
  - {kind: leave, in: leaving, nodes: [gru]}
claims:
  - {kind: bound-kept}
  - {kind: in-force, fault: leave, within: 2s}
  - {kind: live, fault: leave, within: 5s}
  - {kind: idle, phase: gone, most: 4%}   # its base is used by the others
  - {kind: silence}
  - {kind: errors}
