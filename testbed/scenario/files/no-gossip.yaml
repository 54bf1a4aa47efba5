name: no-gossip
title: all nodes are isolated from each other for 25 seconds of a flood
why: >
  The limiter must not cause an outage. No decision waits for the network, so responses
  must be as fast as before, none may be an error, and each node must serve its base.
load:
  - {class: confirmed, rate: 35%}
  - {class: uncleared, rate: 25%}
  - {class: uncleared, nodes: [sin], rate: 80%}   # sin holds loans when the fault begins
phases:
  - {name: calm, length: 6s}
  - {name: silent, length: 25s}
  - {name: healed, length: 6s}
faults:
  - {kind: isolate, in: silent}
claims:
  - {kind: bound-kept}
  - {kind: latency, phase: silent, versus: calm, within: 5ms}
  - {kind: errors}
  - {kind: used, fault: isolate}
  - {kind: unseen, fault: isolate}
  - {kind: reconverged, fault: isolate, within: 6s}
  - {kind: silence}
