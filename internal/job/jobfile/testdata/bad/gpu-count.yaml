command: [/bin/true]
resources: {gpu: {count: 0, model: ""}}
