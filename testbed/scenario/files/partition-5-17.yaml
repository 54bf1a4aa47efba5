name: partition-5-17
title: five European cities are cut off from the other seventeen for a minute
why: >
  The minority side has borrowed from the majority side. A quorum-based design would let
  it serve nothing. It must stay within its own quarter of the budget, and use all of
  that quarter.
topology: cities22
variants:
  - {name: subak}
  - {name: naive, lengths: {calm: 4s, cut: 6s, wanted: 12s, healed: 4s}}
budget: {limit: 1100/s}
# even: at about ten requests/s per node, random arrivals would change demand every tick
load:
  - {class: confirmed, rate: 35%, even: true}
  - {class: uncleared, rate: 20%, even: true}
  - {class: uncleared, nodes: [fra], rate: 100%, even: true}   # borrows across the future partition
phases:
  - {name: calm, length: 6s}
  - {name: cut, length: 30s}
  - name: wanted   # the other side needs the capacity that it had lent
    length: 30s
    load:
      - {class: uncleared, nodes: [iad], rate: 100%}
  - {name: healed, length: 12s}
faults:
  - kind: partition
    in: cut
    through: wanted
    groups: [[ams, cdg, fra, lhr, mad]]
claims:
  - {kind: bound-kept}
  - {kind: used, fault: partition, least: 95%}
  - {kind: unseen, fault: partition}
  - {kind: reconverged, fault: partition, within: 10s}
  - {kind: silence}
  - {kind: errors}
  - {kind: bound-broken, variant: naive, least: 20%}
