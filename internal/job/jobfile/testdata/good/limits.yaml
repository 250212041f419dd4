command: [/bin/true]
limits: [hub-api, {name: llm, tokens: 1800, usd_micro: 1}]
