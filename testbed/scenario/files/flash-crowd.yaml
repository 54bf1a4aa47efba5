name: flash-crowd
title: all confirmed clients move to sin, during a flood at every node
why: >
  The higher class has enough capacity reserved, but at other nodes. That capacity must
  move to the node that has the clients, although a flood competes for it. A static
  split serves less than half of those clients.
variants:
  - {name: subak}
  - {name: static, lengths: {flood: 2s, crowd: 6s}}
load:
  - {class: confirmed, rate: 25%}
  - {class: uncleared, rate: 80%}
phases:
  - {name: flood, length: 3s}
  - name: crowd
    length: 10s
    load:
      - {class: confirmed, nodes: [sin], rate: 30%}
claims:
  - {kind: bound-kept}
  - {kind: served, class: confirmed, phase: crowd, least: 94%}
  - {kind: served, class: confirmed, nodes: [sin], phase: crowd, least: 90%}
  - {kind: idle, phase: crowd, most: 4%}
  - {kind: silence}
  - {kind: errors}
