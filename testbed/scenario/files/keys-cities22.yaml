name: keys-cities22
title: a limit for every key in 22 cities
why: >
  The node that owns a key is usually far away. Requests must not wait for that owner,
  and requests that other nodes admit in advance must be deducted from the key's limit
  later.
topology: cities22
budget: {limit: 20000/s} # high, since clients cannot distinguish its refusals from the key limit's
keys: {count: 5000, limit: 100, window: 12s, local: 90%}
load:
  - {class: confirmed, rate: 500/s}
phases:
  - {name: calls, length: 36s}
claims:
  - {kind: keys-at-hand, least: 95%}
  - {kind: keys-kept}
  - {kind: errors}
