name: cut-off
title: sin is cut off for longer than all failure timeouts, then comes back
why: >
  If peers never contact a node again after declaring it dead, the node stays isolated
  until it restarts. This scenario restarts nothing.
cluster: {profile: local}   # the shortest timeouts, so that peers declare sin dead and drop it
load:
  - {class: confirmed, rate: 30%}
  - {class: uncleared, rate: 20%}
  - {class: uncleared, nodes: [sin], rate: 60%}
phases:
  - {name: calm, length: 4s}
  - {name: cut, length: 40s}
  - {name: back, length: 16s}
faults:
  - {kind: isolate, in: cut, nodes: [sin]}
claims:
  - {kind: bound-kept}
  - {kind: own-base, fault: isolate, nodes: [sin]}
  - {kind: used, fault: isolate}
  - {kind: unseen, fault: isolate}
  - {kind: reconverged, fault: isolate, within: 15s}
  - {kind: silence}
  - {kind: errors}
