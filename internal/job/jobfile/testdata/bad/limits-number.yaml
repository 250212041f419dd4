command: [/bin/true]
limits: 5
