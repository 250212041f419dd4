command: [/bin/true]
sweep: {params: {x: {repeat: 10001}}}
multiNode: {nodes: 4}
