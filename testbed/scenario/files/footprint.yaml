name: footprint
title: 22 idle nodes with a hundred budgets each
why: >
  A limiter shares its machine with the application, so an idle one must cost very
  little.
topology: cities22
watch: 60s   # polling the status of a hundred budgets costs CPU
budget: {limit: 1100/s, extra: 99}
phases:
  - {name: start, length: 9s}
  - {name: idle, length: 20s}
claims:
  - {kind: memory, count: 40}
  - {kind: cpu, phase: idle, most: 2%}
  - {kind: gossip, phase: idle}
