name: takeover-rolling
title: four nodes with takeover are restarted, one each five seconds
why: >
  A restarted node must vote immediately, or its peers would lose their majority, and
  with it the soft parts of their bases.
group: takeover
topology: four
budget: {limit: 600/s, takeover: 100%}
load:
  - {class: confirmed, rate: 120%, even: true}
  - {class: uncleared, rate: 80%, even: true}
phases:
  - {name: calm, length: 2s}
  - {name: rolling, length: 21s}
  - {name: after, length: 3s}
faults:
  - {kind: restart, in: rolling, every: 5s}
claims:
  - {kind: bound-kept}
  - {kind: one-short, phase: rolling, within: 500ms}
  - {kind: idle, phase: rolling, most: 4%}
  - {kind: idle, phase: after, most: 4%}
  - {kind: errors}
