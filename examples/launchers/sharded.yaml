# volley run sharded.yaml --on ssh:gpu1,gpu2
run: torchrun sharded.py
multiNode: {nodes: 2, shareFiles: true}
checkpoint: {dir: out, every: 5m, resumeArgs: [--resume, out/step-*]}
outputs: [final]
silenceTimeout: 10m
