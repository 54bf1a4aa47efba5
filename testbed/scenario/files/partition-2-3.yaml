name: partition-2-3
title: ams and fra are cut off from the other three, then healed
why: >
  Loans cross the cut. Each side must stop using them before the lender takes them
  back, and then share its own capacity. Naive nodes, which divide the whole budget
  among the peers that they see, exceed the limit.
ci: true
variants:
  - {name: subak}
  - {name: naive, lengths: {calm: 2s, cut: 8s, healed: 2s}}
load:
  - {class: confirmed, rate: 35%}
  - {class: uncleared, rate: 25%}
  - {class: uncleared, nodes: [fra], rate: 80%}   # borrows across the future partition
phases:
  - {name: calm, length: 4s}
  - name: cut
    length: 10s
    load:
      - {class: uncleared, nodes: [iad], rate: 60%}   # the other side needs the lent capacity back
  - {name: healed, length: 6s}
faults:
  - {kind: partition, in: cut, groups: [[ams, fra]]}
claims:
  - {kind: bound-kept}
  - {kind: used, fault: partition}
  - {kind: unseen, fault: partition}
  - {kind: reconverged, fault: partition, within: 5s}
  - {kind: silence}
  - {kind: errors}
  - {kind: bound-broken, variant: naive, least: 20%}
