command: [./ftt, x]
