run: ./train --rank {index}
resources: {cpu: 2, gpu: 1}
retry: {attempts: 3}
multiNode:
  nodes: {min: 2, max: 4}
  ranksPerNode: 8
  main: 1
  end: main
  slurm: true
  shareWorkers: true
  hold: 2m
  groups:
    - {nodes: "0", command: [python3, train.py, "{job}"], env: {ROLE: server}, resources: {cpu: 4}}
    - {nodes: ":1", env: {ROLE: main}}
    - {nodes: 2:3, run: sh lib/a.py}
    - nodes: "3:"
      hostOnly: true
