name: contention-five
title: contention on five nodes
why: >
  Real processes with network delays and loans must serve almost as much as the bare
  allocator computes for the same demand trace.
group: contention
topology: five
budget: {limit: 1600/s}
trace: {name: each, cycle: 1s, cycles: 60, first: 10, hasten: 5}
claims:
  - {kind: bound-kept}
  - {kind: simulated, class: confirmed, most: 4%}
  - {kind: idle, phase: trace, most: 8%}
  - {kind: errors}
