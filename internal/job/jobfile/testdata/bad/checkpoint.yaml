run: ./train
workdir: .
checkpoint: {dir: ../out, every: 10ms, keep: {best: 2, first: 1}}
