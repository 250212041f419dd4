run: |
  set -e
  prog --lr {lr} \
    --depth {depth}
sweep: {params: {lr: [1]}}
