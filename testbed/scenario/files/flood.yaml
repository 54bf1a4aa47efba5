name: flood
title: a flood of uncleared requests at ams, compared with a static split
why: >
  The flood may use idle capacity, but must not affect the confirmed class. No
  capacity may stay idle meanwhile.
variants:
  - {name: subak}
  - {name: static, lengths: {calm: 2s, flood: 6s}}
load:
  - {class: confirmed, rate: 40%}
  - {class: uncleared, rate: 20%}
phases:
  - {name: calm, length: 3s}
  - name: flood
    length: 10s
    load:
      - {class: uncleared, nodes: [ams], rate: 150%}
claims:
  - {kind: bound-kept}
  - {kind: served, class: confirmed, phase: flood, least: 98%}
  - {kind: idle, phase: flood, most: 4%}
  - {kind: silence}
  - {kind: errors}
  - {kind: bound-kept, variant: static}
