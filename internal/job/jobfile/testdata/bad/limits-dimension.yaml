command: [/bin/true]
limits: [{name: llm, "a b": 2}]
