command: [/bin/true]
exclusive: true
