run: >-
  prog --lr {lr}
  --depth {depth}
sweep: {params: {lr: [1], depth: [2]}}
