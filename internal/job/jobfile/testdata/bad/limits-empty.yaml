command: [/bin/true]
limits: []
