command: []
