name: takeover-11-11
title: eleven of 22 cities are cut off from the other eleven, with a takeover of 50%
why: >
  Exactly one half must count as the majority: the one with the heaviest node.
group: takeover
topology: cities22
cluster: {tick: 400ms}   # halves the gossip, so that two cores can run all 22 nodes
budget: {limit: 330/s, takeover: 50%}
load:
  - {class: confirmed, rate: 120%, even: true}
  - {class: uncleared, rate: 100%, even: true}
phases:
  - {name: calm, length: 3s}
  - {name: cut, length: 12s}
  - {name: healed, length: 12s}
faults:
  - {kind: partition, in: cut, groups: [[dfw, gru, iad, jfk, lax, lhr, mia, ord, sea, sjc, yyz]]}
claims:
  - {kind: bound-kept}
  - {kind: taken-over, fault: partition, within: 5s}   # one term after the other side's last gossip row, which may be relayed
  - {kind: reconverged, fault: partition, within: 10s}
  - {kind: errors}
