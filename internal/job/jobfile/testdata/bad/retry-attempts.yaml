command: [/bin/true]
retry: {attempts: 0}
