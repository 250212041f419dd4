name: digits-sweep
command: [python3, train.py, --lr, "{lr}", --depth, "{depth}", --seed, "{seed}"]   # or  run: a shell line
sweep:                     # or  map: {over: …}   or  array: 1000
  sampler: grid            # grid | zip | random | sobol | lhs | list | file
  params:
    lr:    {log: [1e-4, 1e-1], steps: 8}
    depth: [2, 4, 8]
    seed:  {range: [0, 5]}
  exclude: depth == 8 && lr > 0.05
resources: {cpu: 1, memory: 512MiB, gpu: 0}
concurrency: 50            # at most so many at once
retry: {attempts: 3, rules: [{onExitCode: 137, action: RETRY}, {onStatusReason: "Host EC2*", action: RETRY}, {onReason: "*", action: EXIT}]}
timeout: 10m
dependsOn: [{job: prepare}]
metric: {name: val_loss, goal: min}
