name: one-way-link
title: packets from ams are blocked, first to fra and then to all, while ams still receives
why: >
  The connection looks healthy from one end. A node whose gossip rows reach no peer must
  stop using loans that are not renewed. Its peers must detect the failure even if it
  responds to their probes over a path that works.
load:
  - {class: confirmed, rate: 35%}
  - {class: uncleared, rate: 25%}
  - {class: uncleared, nodes: [ams, fra], rate: 100%, spread: equal}
phases:
  - {name: calm, length: 4s}
  - {name: one-link, length: 5s}
  - {name: repaired, length: 3s}
  - {name: unheard, length: 9s}
  - {name: healed, length: 5s}
faults:
  - {kind: one-way, name: one-link, in: one-link, from: [ams], to: [fra]}
  - {kind: one-way, name: unheard, in: unheard, from: [ams], to: [fra, iad, gru, sin]}
claims:
  - {kind: bound-kept}
  - {kind: unseen, fault: unheard}
  - {kind: own-base, fault: unheard, nodes: [ams]}
  - {kind: reconverged, fault: unheard, within: 5s}
  - {kind: silence}
  - {kind: errors}
