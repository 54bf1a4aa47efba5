name: keys-cities22
title: a limit for every key in 22 cities
why: >
  A key's home is mostly far away. Requests must not wait for it, and what the nodes admit in
  advance must be repaid.
topology: cities22
budget: {limit: 20000/s} # clients cannot tell its refusals from those of their key
keys: {count: 5000, limit: 100, window: 12s, local: 90%}
load:
  - {class: confirmed, rate: 500/s}
phases:
  - {name: calls, length: 36s}
claims:
  - {kind: keys-at-hand, least: 95%}
  - {kind: keys-kept}
  - {kind: errors}
