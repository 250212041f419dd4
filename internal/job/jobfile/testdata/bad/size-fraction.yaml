run: echo hi
resources: {memory: 1.5}
