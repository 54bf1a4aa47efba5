name: S1
title: uniform flood
why: >
  Every place is flooded alike. Sharing can only even out noise, so the
  reservation alone decides what the high class gets.
high: {demand: 110%}
flood: {part: 150%}
