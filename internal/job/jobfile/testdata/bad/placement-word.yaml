command: [/bin/true]
placement: a100
