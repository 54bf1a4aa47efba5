name: class-split
title: the class reservations change from 60/40 to 30/70 under load
why: >
  Each node keeps its share, but its division into classes changes. No node may admit
  requests under both divisions at once, or under neither.
load:
  - {class: confirmed, rate: 60%}
  - {class: uncleared, rate: 80%}
phases:
  - {name: before, length: 4s}
  - {name: after, length: 9s}
budget: {insurance: 0%}
faults:
  - kind: apply
    in: after
    edit: {classes: [{name: confirmed, reserve: 30%}, {name: uncleared, reserve: 70%}]}
claims:
  - {kind: bound-kept}
  - {kind: served, class: confirmed, phase: before, least: 95%}
  - {kind: in-force, fault: apply, within: 2s}
  - {kind: served, class: uncleared, phase: after, least: 80%}   # 70 of the 80 offered, less the time of the change
  - {kind: served, class: confirmed, phase: after, least: 46%}   # 30 of the 60 offered
  - {kind: silence}
  - {kind: errors}
