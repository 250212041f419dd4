command: [/bin/true]
retry: {attempts: 2, rules: [{onReason: "", action: EXIT}, 5]}
