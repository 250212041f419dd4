command: [/bin/true]
multiNode: {nodes: 2}
limits: llm
