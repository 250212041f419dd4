command: [/bin/true]
multiNode: {nodes: 3, groups: [{nodes: 0, env: {VOLLEY_X: 1}, resources: {cpu: 0}}]}
