run: echo ${y:-{lr}}
sweep: {params: {lr: [1]}}
