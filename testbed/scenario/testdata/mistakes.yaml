name: blunders                     # FAULT name: is not the file's; write mistakes
title: ""                          # FAULT title: is missing; in a line
why: everything that can be wrong with a scenario, once
group: mine
ci: true
color: red                         # FAULT color: unknown field; write one of
topology: five
variants:
  - {name: subak, lengths: {clam: 3s}}   # FAULT variants[0].lengths.clam: there is no phase; did you mean calm?
  - name: subak                    # FAULT variants[1].name: is listed twice; each variant once
  - {name: naiv}                   # FAULT variants[2].name: unknown value "naiv"; did you mean naive?
absent: [sin, ber]                 # FAULT absent[1]: there is no node "ber"; write one of
budget:
  limit: 0.5/s                     # FAULT budget.limit: no whole number; such as 2000/s
  classes:
    - {name: gold, reserve: 60%}
    - {name: tin, reserve: 30%}
cluster:
  nat: [gru, gru]                  # FAULT cluster.nat[1]: is listed twice; remove one
links: {loss: 130%, jitter: -5ms}   # FAULT links.loss: not between; percentage # FAULT links.jitter: not between 0s and 10s; 20ms
load:
  - {class: silver, rate: 10%}     # FAULT load[0].class: there is no class "silver"; gold, tin
  - {class: gold}                  # FAULT load[1].rate: is missing or 0; 800/s
  - {class: tin, rate: 50%, spread: eqal}  # FAULT load[2].spread: unknown value; equal
phases:
  - {name: calm, length: 1234ms}   # FAULT phases[0].length: no whole number of 100ms; 1.2s
  - {name: calm, length: 3s}       # FAULT phases[1].name: is listed twice; its own name
  - {name: late}                   # FAULT phases[2].length: is missing; such as 5s
steps: {count: 0, gap: 1s, rest: 1s, class: gold, rate: 10%}  # FAULT steps.count: not between; 20 # FAULT steps.nodes: is missing; take turns
faults:
  - {name: a, kind: partition, in: calm}       # FAULT faults[0].groups: is missing; partition needs it
  - {name: a, kind: isolate, in: calm}         # FAULT faults[1].name: is listed twice; its own name
  - {name: c, kind: slow, in: calm, nodes: [gru], cpu: 5%, rest: 1s}  # FAULT faults[2].rest: means nothing for kind slow; remove it
  - {name: d, kind: kill, in: night, nodes: [gru]}   # FAULT faults[3].in: there is no phase "night"; calm
  - {name: e, kind: kill, at: 1m, nodes: [gru]}      # FAULT faults[4].at: after the end of the run; add a phase
  - {name: f, kind: kill, in: calm, for: 1m, nodes: [gru]}  # FAULT faults[5].for: ends at; leave it out
  - {name: g, kind: join, in: calm, nodes: [ams]}    # FAULT faults[6].nodes[0]: is there from the start; absent
  - {name: h, kind: apply, in: calm, edit: {classes: []}}    # FAULT faults[7].edit: changes nothing; limit
  - {name: i, kind: poison, in: calm, poison: [rat]} # FAULT faults[8].poison[0]: unknown value; one of
  - {name: j, kind: earthquake}    # FAULT faults[9].kind: unknown value; one of
  - {name: k, in: calm}            # FAULT faults[10].kind: is missing; one of
  - {name: l, kind: partition, in: calm, groups: [[ams, fra], [fra, iad, gru, sin]]}  # FAULT faults[11].groups[1][0]: is in groups[0] too; on one side
  - {name: m, kind: partition, in: calm, groups: [[ams, fra, iad, gru, sin]]}  # FAULT faults[12].groups: has one side only; leave some
  - {name: n, kind: restart, in: calm, through: late, every: -1s}  # FAULT faults[13].through: means nothing; remove it # FAULT faults[13].every: is negative; 5s
  - {name: o, kind: pause, in: calm, for: 1s, through: late, nodes: [gru]}  # FAULT faults[14].through: stands beside for; keep one
claims:
  - {kind: served, phase: calm}    # FAULT claims[0].least: is missing; served needs it
  - {kind: errors, fault: a}       # FAULT claims[1].fault: means nothing for kind errors; remove it
  - {kind: live, fault: z, within: 1s}   # FAULT claims[2].fault: there is no fault "z"; did you mean a?
  - {kind: reuse, fault: a}        # FAULT claims[3].fault: is a partition, of which reuse says nothing; another fault
  - {kind: bound-broken, variant: static, least: 10%}  # FAULT claims[4].variant: "static" is not run; list it
  - {kind: idle, phase: noon, most: 5%}  # FAULT claims[5].phase: there is no phase "noon"; calm
  - {kind: simulated, class: gold, most: 5%}  # FAULT claims[6]: there is no trace; write trace
  - {kind: reaction, within: 1s}   # FAULT claims[7]: there are no steps to time; write steps
  - {phase: calm}                  # FAULT claims[8].kind: is missing; one of
  - {kind: memory, count: -1}      # FAULT claims[9]: below 0; can be kept
