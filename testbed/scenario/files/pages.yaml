name: pages
title: visitors load pages in five cities while ams is flooded
why: >
  A quiet node lends its capacity to the flooded one, and a page is a burst that ends
  before a loan can return. The page must still arrive whole, as it would at one central limiter.
group: visitors
budget: {limit: 400/s, insurance: 0%}
visitors: confirmed
load:
  - {class: confirmed, rate: 20%}
  - {class: uncleared, nodes: [ams], rate: 200%}
phases:
  - {name: start, length: 2s}
  - {name: flood, length: 20s}
claims:
  - {kind: bound-kept}
  - {kind: pages-whole, phase: flood, least: 95%}
  - {kind: errors}
