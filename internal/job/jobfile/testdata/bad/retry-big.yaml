command: [/bin/true]
retry: {attempts: 101}
