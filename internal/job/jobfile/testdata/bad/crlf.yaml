name: x
command: [echo]
concurrency: no
