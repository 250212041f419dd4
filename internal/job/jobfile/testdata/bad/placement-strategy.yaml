command: [/bin/true]
placement: {strategy: packed}
