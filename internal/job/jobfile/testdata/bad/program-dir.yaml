command: [./data]
