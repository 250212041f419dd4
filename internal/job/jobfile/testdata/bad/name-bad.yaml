name: "my job"
command: [/bin/true]
