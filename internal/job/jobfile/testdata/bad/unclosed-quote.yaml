command: [echo, "hello]
