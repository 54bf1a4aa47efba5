name: nat
title: ams and sin are behind routers that give them other addresses and ports
why: >
  A node that advertises its private address, or whose packets come from a different
  port than it listens on, looks dead to half of the cluster and flaps for the rest.
cluster: {nat: [ams, sin]}
load:
  - {class: confirmed, rate: 40%, even: true}
  - {class: uncleared, rate: 30%, even: true}
  - {class: uncleared, nodes: [sin], rate: 60%, even: true}
phases:
  - {name: start, length: 8s}   # the flood drains its peers' buckets, and they refill until about 7 s
  - {name: stable, length: 12s}
faults:
  - {kind: doctor, in: stable, at: 1s}
claims:
  - {kind: bound-kept}
  - {kind: doctored, fault: doctor}
  - {kind: live, fault: doctor, within: 1s}
  - {kind: steady, phase: stable, most: 10%}
  - {kind: served, class: confirmed, phase: stable, least: 98%}
  - {kind: silence}
  - {kind: errors}
