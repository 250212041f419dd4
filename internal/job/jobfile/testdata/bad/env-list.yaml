command: [/bin/true]
env: [A=1]
