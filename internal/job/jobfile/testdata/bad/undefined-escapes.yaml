run: "echo\tä {x} \"{lr}\""
sweep: {params: {lr: [1]}}
