command: [/bin/true]
run: "true"
