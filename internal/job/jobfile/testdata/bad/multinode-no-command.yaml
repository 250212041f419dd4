multiNode: {nodes: 4}
