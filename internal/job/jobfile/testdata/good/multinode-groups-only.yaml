multiNode:
  nodes: 3
  groups: [{nodes: 0, run: mpirun -n 12 ./train}, {nodes: "1:", hostOnly: true}]
