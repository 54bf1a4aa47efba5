name: steady
title: five nodes with demand above the limit, and no faults
why: >
  The baseline without faults, with which the other scenarios are compared.
ci: true
load:
  - {class: confirmed, rate: 50%}
  - {class: uncleared, rate: 30%}
  - {class: uncleared, nodes: [ams], rate: 60%}   # so that ams borrows
phases:
  - {name: start, length: 2s}
  - {name: steady, length: 10s}
claims:
  - {kind: bound-kept}
  - {kind: served, class: confirmed, phase: steady, least: 99%}
  - {kind: idle, phase: steady, most: 2%}
  - {kind: silence}
  - {kind: errors}
