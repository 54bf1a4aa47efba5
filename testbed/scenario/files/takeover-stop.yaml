name: takeover-stop
title: one of four nodes is stopped as planned, and hands over its base
why: >
  After a planned stop, the other nodes must use the node's entire base, including its
  hard part, without waiting for a term.
group: takeover
topology: four
budget: {limit: 600/s, takeover: 50%}
load:
  - {class: confirmed, rate: 120%, even: true}
  - {class: uncleared, rate: 80%, even: true}
phases:
  - {name: calm, length: 2s}
  - {name: stopped, length: 5s}
  - {name: back, length: 6s}
faults:
  - {kind: stop, in: stopped, nodes: [iad]}
claims:
  - {kind: bound-kept}
  - {kind: taken-over, fault: stop, within: 500ms}
  - {kind: base-back, fault: stop, within: 4s}
  - {kind: errors}
