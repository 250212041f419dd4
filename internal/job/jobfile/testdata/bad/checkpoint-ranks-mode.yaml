name: a
run: ./train
multiNode: {nodes: 2}
checkpoint: {mode: signal}
