command: [/bin/true]
env:
  A:
  B: [1]
