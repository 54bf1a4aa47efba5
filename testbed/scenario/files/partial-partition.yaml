name: partial-partition
title: ams and iad do not reach each other, but both reach all others
why: >
  No node looks dead to any other, so no failure detector fires. The loans between ams
  and iad must still expire, and the other nodes must not be affected.
load:
  - {class: confirmed, rate: 35%}
  - {class: uncleared, rate: 25%}
  - {class: uncleared, nodes: [ams], rate: 80%}
phases:
  - {name: calm, length: 4s}
  - {name: cut, length: 9s}
  - {name: healed, length: 4s}
faults:
  - {kind: cut, in: cut, from: [ams], to: [iad]}
claims:
  - {kind: bound-kept}
  - {kind: served, class: confirmed, phase: cut, least: 97%}
  - {kind: reconverged, fault: cut, within: 3s}
  - {kind: silence}
  - {kind: errors}
