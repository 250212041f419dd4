command: [/bin/true]
limits: [{name: llm, tokens: 0}, {name: hub, bytes: 10MB}]
