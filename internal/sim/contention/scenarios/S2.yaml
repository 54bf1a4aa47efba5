name: S2
title: flood at a single place
why: >
  One place is flooded with more than the whole budget. If each class shares among
  its own places first, that place takes capacity which the high class needs.
high: {demand: 115%}
flood: {part: 150%, at: place, place: fra}
