command: [/bin/true]
array: 3
dependsOn: [{job: a, type: N_TO_1}]
