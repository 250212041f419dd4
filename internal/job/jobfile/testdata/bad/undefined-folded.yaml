run: >-
  prog --lr {lr}
  --depth {depth}
sweep: {params: {lr: [1]}}
