command: [/bin/true]
resources: {cpus: 1, memroy: 1GiB}
