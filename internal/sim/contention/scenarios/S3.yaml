name: S3
title: regional flood
why: >
  A region is flooded while its own high class asks for more than usual.
high: {demand: 115%, hot: 125%}
flood: {part: 120%, at: region, region: europe}
