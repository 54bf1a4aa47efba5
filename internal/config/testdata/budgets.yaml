cluster: {name: edge}
node: {name: ams}
gossip: {seeds: ["a:1"]}
nodes: [{name: ams}, {name: fra}]
budgets:
  - name: one
    limit: 0/s             # FAULT budgets[0].limit: is 0; above 0
    burst: 1ms             # FAULT budgets[0].burst: not between; 1s
    takeover: 101%         # FAULT budgets[0].takeover: not between; 50%
    insurance: 101%        # FAULT budgets[0].insurance: not between; 0%
    mode: papers           # FAULT budgets[0].mode: unknown value; did you mean paper?
    headroom: none         # FAULT budgets[0].headroom: unknown value; one of by-base, owner-keeps, by-demand
    classes:
      - {name: a, reserve: 100%}
  - name: one              # FAULT budgets[1].name: is the name of budgets[0] too; own name
    limit: 10/s
    mode: paper
    classes:
      - {name: a, reserve: 5/s, lend: 101%}      # FAULT budgets[1].classes[0].lend: not between; 100%
      - {name: a, reserve: 50%}                  # FAULT budgets[1].classes[1].name: is the name of; own name # FAULT budgets[1].classes[1].reserve: mixes; all as
      - {name: c, reserve: 1B/s, level1: maxmin} # FAULT budgets[1].classes[2].reserve: not in the limit's unit; same unit # FAULT budgets[1].classes[2].level1: gain by overstating; proportional
  - name: three            # FAULT budgets[2].limit: is missing; 20000/s
    classes: [{name: a}, {name: b, reserve: 50%, borrow: lots, protect: unlimited}] # FAULT budgets[2].classes[0].reserve: is missing; 60% # FAULT budgets[2].classes[1].borrow: not a percentage; 70% # FAULT budgets[2].classes[1].protect: not between; 100%
  - name: four
    limit: 10/s
    classes: [{name: a, reserve: 4/s}, {name: b, reserve: 6/s}]
    cells:                 # FAULT budgets[3].cells: the floors of class a add up to 5/s, above its reservation of 4/s; lower the floors
      - {node: ams, class: a, floor: 5/s}
      - {node: ams, class: a, cap: 7/s}            # FAULT budgets[3].cells[1]: bounded twice; one entry
      - {node: amss, class: bb, cap: 7/s}          # FAULT budgets[3].cells[2].node: there is no node "amss"; did you mean ams? # FAULT budgets[3].cells[2].class: there is no class "bb"; did you mean b?
      - {node: fra, class: a}                      # FAULT budgets[3].cells[3]: bounds nothing; floor, cap
      - {node: fra, class: b, floor: 2/s, cap: 1/s} # FAULT budgets[3].cells[4].cap: below the floor; at least
      - {node: ams, class: b, cap: 5kB/s}          # FAULT budgets[3].cells[5].cap: not in the limit's unit; same unit
  - name: five
    limit: 10/s
    classes:               # FAULT budgets[4].classes: add up to 11/s; add up to the limit, 10/s
      - {name: a, reserve: 4/s}
      - {name: b, reserve: 7/s}
