command: [prog, "{lr}"]
sweep: {startWith: [{lr: 1}], params: {lr: [1, 2]}}
