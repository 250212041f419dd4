command: [/bin/true]
retry: 3
