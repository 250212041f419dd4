command: [/bin/true]
map: {over: ../good/points.csv}
multiNode: {nodes: 4}
