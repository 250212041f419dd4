command: [/bin/true]
limits: {tokens: 1800, name: llm}
