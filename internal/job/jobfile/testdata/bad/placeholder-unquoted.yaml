command: [prog, {lr}]
