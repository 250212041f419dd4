run: ./train
checkpoint: {mode: hook, signal: SIGUSR9}
