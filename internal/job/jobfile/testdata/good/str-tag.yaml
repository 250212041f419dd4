command: [prog]
sweep: {params: {a: [!!str 1, !!float 2, 3]}}
