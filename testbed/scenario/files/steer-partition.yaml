name: steer-partition
title: ams is cut off from its peers, but still shares a backend with fra
why: >
  Neither side sees the other's load. If each treated the missing reports as free
  capacity, both would fill the backend in fra.
group: steering
budget: {limit: 600/s}
backends:
  - {at: fra, capacity: 50%}
  - {at: iad, capacity: 50%}
  - {at: sin, capacity: 35%}
load:
  - {class: confirmed, rate: 30%}
  - {class: uncleared, nodes: [ams], rate: 25%}
phases:
  - {name: calm, length: 4s}
  - name: cut
    length: 8s
    load:
      - {class: uncleared, nodes: [fra], rate: 60%}
  - {name: healed, length: 5s}
faults:
  - {kind: partition, in: cut, groups: [[ams]]}
claims:
  - {kind: capacity-kept, within: 2s}
  - {kind: bound-kept}
  - {kind: used, fault: partition}
  - {kind: live, fault: partition, within: 5s}
  - {kind: errors}
