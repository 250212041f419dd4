run: ./train
checkpoint: {mode: signal, signal: kill, hook: " "}
