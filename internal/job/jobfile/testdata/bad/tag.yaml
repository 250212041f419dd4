name: !secret x
command: [/bin/true]
