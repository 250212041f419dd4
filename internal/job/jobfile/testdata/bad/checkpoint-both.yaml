run: ./train
checkpoint: {signal: USR1, hook: ./save}
