command: [prog, "--lr={lr}"]
