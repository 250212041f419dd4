command: [/bin/true]
multiNode: {nodes: 4}
dependsOn: [{type: SEQUENTIAL}, {job: "17#3"}]
