command: [prog, --lr={lr}]
