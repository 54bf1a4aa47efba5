name: S4
title: rotating flood
why: >
  The flood moves every five cycles, and the high class peaks at the same place.
  Shares that follow late arrive where the demand used to be.
high: {demand: 100%, hot: 200%}
flood: {part: 150%, at: rotating, stay: 5}
