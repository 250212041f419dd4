command: [echo, hello]]
