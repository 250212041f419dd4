command: [/bin/true]
limits: [{name: }]
