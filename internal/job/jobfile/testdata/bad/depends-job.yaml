command: [/bin/true]
dependsOn: [{job: "a b"}, {job: "17:"}, {}]
