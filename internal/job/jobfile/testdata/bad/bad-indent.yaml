command: [/bin/true]
resources:
  cpu: 1
   memory: 1GiB
