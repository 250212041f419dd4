command: [/bin/true]
inputs: [/etc/passwd]
