command: [/bin/true]
retry: {attempts: 3, rules: [{onExitCode: "1*2", action: RETRY}, {action: EXIT}, {onExitCode: SIGKILL, action: STOP}, {onReason: "*"}]}
