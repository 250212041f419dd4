run: sleep 1
array: 6
resources: {gpu: 0.5}
