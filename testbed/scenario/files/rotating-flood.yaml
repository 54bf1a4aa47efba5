name: rotating-flood
title: the flood moves on to another node every four seconds
why: >
  Capacity that was lent to one node must be reclaimed and lent to the next. If loans
  moved more slowly than the flood, the origin would be underused. If they overlapped,
  it would get the flood twice.
load:
  - {class: confirmed, rate: 40%}
  - {class: uncleared, rate: 20%}
phases:
  - {name: calm, length: 3s}
  - {name: at-ams, length: 4s, load: [{class: uncleared, nodes: [ams], rate: 120%}]}
  - {name: at-gru, length: 4s, load: [{class: uncleared, nodes: [gru], rate: 120%}]}
  - {name: at-sin, length: 4s, load: [{class: uncleared, nodes: [sin], rate: 120%}]}
  - {name: at-iad, length: 4s, load: [{class: uncleared, nodes: [iad], rate: 120%}]}
claims:
  - {kind: bound-kept}
  - {kind: served, class: confirmed, least: 96%}
  - {kind: idle, phase: at-gru, most: 10%}
  - {kind: idle, phase: at-sin, most: 10%}
  - {kind: idle, phase: at-iad, most: 10%}
  - {kind: silence}
  - {kind: errors}
