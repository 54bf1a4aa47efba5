name: S7
title: follow the sun
why: >
  Demand follows the local time around the world, slowly and by a lot.
high: {demand: 110%}
flood: {part: 120%}
sun: {swing: 70%, day: 240}
