command: [/bin/true]
limits: llm
