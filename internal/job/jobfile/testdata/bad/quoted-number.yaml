command: [/bin/true]
priority: "5"
