command: [/bin/true]
licenses: [matlab]
