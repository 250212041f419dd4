command: [/bin/true]
multiNode: {nodes: {least: 5, max: 4}}
