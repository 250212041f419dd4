command: [/bin/true]
limits: [llm, {name: llm, tokens: 5}]
