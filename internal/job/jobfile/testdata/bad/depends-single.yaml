command: [/bin/true]
dependsOn: [{job: a, type: N_TO_N}]
