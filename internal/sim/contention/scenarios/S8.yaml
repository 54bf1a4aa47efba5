name: S8
title: demand against the weights
why: >
  Demand is highest where the weights are lowest, so the bases are wrong.
high: {demand: 145%}
flood: {part: 60%}
mix: reversed
