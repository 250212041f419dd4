command: [prog, "{lr}"]
array: 3
sweep: {params: {lr: [1]}}
