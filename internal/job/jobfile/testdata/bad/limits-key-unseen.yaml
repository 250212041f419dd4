command: [/bin/true]
limits: {name: web, key: "a.com\n"}
