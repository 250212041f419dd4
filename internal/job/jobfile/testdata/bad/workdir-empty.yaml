command: [/bin/true]
workdir: ""
