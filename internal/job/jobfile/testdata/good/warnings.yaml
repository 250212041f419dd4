command: [train.py, "{lr}"]
sweep: {params: {lr: [1, 2], depth: [3], rep: {repeat: 2}}}
