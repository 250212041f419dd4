command: [/bin/true]
array: 3
dependsOn: [{job: a, type: SEQUENTIAL}, {type: N_TO_N}, {job: "a:3", type: N_TO_N}]
