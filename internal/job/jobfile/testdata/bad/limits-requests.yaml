command: [/bin/true]
limits: [{name: llm, requests: 2}]
