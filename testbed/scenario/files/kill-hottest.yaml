name: kill-hottest
title: the node that has borrowed most is killed, and started again
why: >
  The capacity that the node borrowed must return to the lenders automatically: not
  while the killed node could still be using it, and not much later. The restarted node
  must not use its base before the loans of its previous incarnation have expired.
ci: true
load:
  - {class: confirmed, rate: 40%}
  - {class: uncleared, rate: 40%}
  - {class: uncleared, nodes: [iad], rate: 80%}
phases:
  - {name: calm, length: 4s}
  - {name: dead, length: 2s}
  - name: wanted   # the other nodes need the capacity that it had borrowed
    length: 6s
    load:
      - {class: uncleared, nodes: [ams, fra, gru, sin], rate: 60%}
  - {name: back, length: 8s}
faults:
  - {kind: kill, in: dead, through: wanted, nodes: [iad]}
claims:
  - {kind: bound-kept}
  - {kind: reuse, fault: kill}
  - {kind: ready, fault: kill}
  - {kind: reconverged, fault: kill, within: 8s}
  - {kind: silence}
  - {kind: errors}
