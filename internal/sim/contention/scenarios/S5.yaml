name: S5
title: flash crowd
why: >
  The high class of a whole region more than triples for a while, far above its
  reservation.
high: {demand: 95%}
flood: {part: 100%}
crowd: {region: north-america, more: 240%, every: 150, begins: 20, rises: 15, stays: 30, falls: 60}
