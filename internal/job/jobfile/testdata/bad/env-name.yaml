command: [/bin/true]
env: {"A=B": a, VOLLEY_INDEX: 2}
