command: [/bin/true]
limits: [{name: web, key: example.com}, {name: app, key: 7, tokens: 5}]
