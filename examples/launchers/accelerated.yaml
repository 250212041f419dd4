# volley run accelerated.yaml --on ssh:gpu1,gpu2
run: accelerate launch --cpu accelerated.py
multiNode: {nodes: 2, shareFiles: true}
checkpoint: {dir: out, every: 5m, resumeArgs: [--resume, out/step-*]}
outputs: [final]
silenceTimeout: 10m
