command: [prog, "{records}"]
array: 2
