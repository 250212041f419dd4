command: [/bin/true]
env:
  ? [a, b]
  : c
