name: S6
title: pulsed flood and bursts
why: >
  The flood comes and goes, and single places burst. The high class can borrow
  what the flood leaves for three cycles, if it gives it back in time.
high: {demand: 100%}
flood: {part: 150%}
pulse: {every: 12, stays: 9, low: 23%}
bursts: {begin: 6%, end: 25%, to: 250%}
