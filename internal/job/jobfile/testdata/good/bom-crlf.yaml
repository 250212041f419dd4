name: x
command: [echo, "a"]
