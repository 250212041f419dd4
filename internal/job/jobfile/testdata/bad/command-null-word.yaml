command: [prog, ~]
