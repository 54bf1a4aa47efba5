name: takeover-17-5
title: five European cities are cut off from the other seventeen, with a takeover of 50%
why: >
  The five must keep the hard parts of their bases, which cannot be taken over, and the
  seventeen must use all the rest.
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
  - {kind: partition, in: cut, groups: [[ams, cdg, fra, lhr, mad]]}
claims:
  - {kind: bound-kept}
  - {kind: taken-over, fault: partition, within: 5s}   # one term after the other side's last gossip row, which may be relayed
  - {kind: reconverged, fault: partition, within: 10s}
  - {kind: errors}
