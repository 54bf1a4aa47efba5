name: mass-restart
title: thirty nodes are killed and started again within two seconds, three times
why: >
  Stale reports of a node's death keep circulating. Peers consider the restarted node
  dead until it receives such a report and refutes it.
replicas: 6   # nodes at each of the five locations
budget: {limit: 500/s}
# even: at about ten requests/s per node, random arrivals would change demand every tick
load:
  - {class: confirmed, rate: 60%, even: true}
  - {class: uncleared, rate: 100%, even: true}
phases:
  - {name: calm, length: 4s}
  - {name: first, length: 16s}
  - {name: second, length: 16s}
  - {name: third, length: 16s}
faults:
  - {kind: restart, name: first, in: first, signal: kill, every: 60ms}
  - {kind: restart, name: second, in: second, signal: kill, every: 60ms}
  - {kind: restart, name: third, in: third, signal: kill, every: 60ms}
claims:
  - {kind: bound-kept}
  - {kind: live, fault: first, within: 13s}
  - {kind: live, fault: second, within: 13s}
  - {kind: live, fault: third, within: 13s}
