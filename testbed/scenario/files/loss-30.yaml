name: loss-30
title: 30 % of the packets are lost on every link, under constant demand
why: >
  One lost loan renewal must have no effect. If a share changes although demand is
  constant, a loan has expired.
links: {loss: 30%, jitter: 20ms}
load:
  - {class: confirmed, rate: 40%, even: true}
  - {class: uncleared, rate: 30%, even: true}
  - {class: uncleared, nodes: [gru], rate: 60%, even: true}
phases:
  - {name: start, length: 5s}
  - {name: steady, length: 15s}
claims:
  - {kind: bound-kept}
  - {kind: steady, phase: steady, most: 10%}
  - {kind: served, class: confirmed, phase: steady, least: 98%}
  - {kind: idle, phase: steady, most: 4%}
  - {kind: silence}
  - {kind: errors}
