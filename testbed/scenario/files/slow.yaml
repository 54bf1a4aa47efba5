name: slow
title: sin is limited to a twentieth of a core
why: >
  A node that is starved of CPU sends its gossip late and suspects healthy peers. The
  peers' shares must stay stable.
load:
  - {class: confirmed, rate: 40%, even: true}
  - {class: uncleared, rate: 30%, even: true}
  - {class: uncleared, nodes: [ams], rate: 60%, even: true}
phases:
  - {name: calm, length: 6s}
  - {name: slow, length: 14s}
  - {name: after, length: 4s}
faults:
  - {kind: slow, in: slow, nodes: [sin], cpu: 5%}
claims:
  - {kind: bound-kept}
  - {kind: changes, phase: slow, nodes: [fra, iad, gru], count: 10}
  # ams gets the remainder, so its share follows the erratic demand of sin
  - {kind: steady, phase: slow, nodes: [ams], most: 8%}
  - {kind: served, class: confirmed, nodes: [ams, fra, iad, gru], phase: slow, least: 97%}
  - {kind: live, fault: slow, within: 3s}
  - {kind: silence, nodes: [ams, fra, iad, gru]}
  - {kind: errors, nodes: [ams, fra, iad, gru]}
