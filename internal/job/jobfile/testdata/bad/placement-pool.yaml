command: [/bin/true]
placement: {pool: "a b", zone: [x], labels: {"a=b": c}}
