run: python train.py --lr {lr} --depth {depth} --opt {opt} --momentum {momentum}
sweep:
  sampler: sobol
  points: 512
  seed: 18446744073709551615
  params:
    lr: {log: [1e-5, 1e-1]}
    depth: {int: [2, 12], step: 2}
    width: {int: [16, 4096], scale: log}
    opt: [adam, sgd]
    momentum: {float: [0.5, 0.99], when: opt == "sgd"}
    rep: {repeat: 3}
    fixed: 1e-3
  exclude: depth > 8 and lr > 0.01
inputs: [train.py]
