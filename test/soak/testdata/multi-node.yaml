run: echo rank {index}; sleep 1
multiNode: {nodes: 2, ranksPerNode: 2}
retry: {attempts: 3}
