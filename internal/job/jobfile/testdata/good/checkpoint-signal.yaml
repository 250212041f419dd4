run: ./train
checkpoint: {signal: usr2, mode: signal, every: 10m}
