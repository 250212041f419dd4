command: [/bin/true]
resources: {exclusive: yes}
