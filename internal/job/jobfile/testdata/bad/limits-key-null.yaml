command: [/bin/true]
limits: {name: web, key: }
