command: [/bin/true]
retry: {rules: [{onExitCode: 1, action: EXIT}]}
