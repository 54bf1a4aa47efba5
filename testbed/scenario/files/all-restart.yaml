name: all-restart
title: all five nodes are killed at once and started again
why: >
  After a power failure, no node has a record of the outstanding loans, so all must wait
  until those have expired. No node stayed up, so all must rely on their persisted
  state.
load:
  - {class: confirmed, rate: 40%}
  - {class: uncleared, rate: 25%}
  - {class: uncleared, nodes: [sin], rate: 80%}
phases:
  - {name: calm, length: 4s}
  - {name: after, length: 14s}
faults:
  - {kind: restart, in: after, signal: kill}
claims:
  - {kind: bound-kept}
  - {kind: ready, fault: restart}
  - {kind: reconverged, fault: restart, within: 10s}
  - {kind: silence}
  - {kind: errors}
