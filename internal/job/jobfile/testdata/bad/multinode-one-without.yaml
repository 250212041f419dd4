multiNode:
  nodes: 3
  groups:
    - {nodes: "0", run: ./server}
    - {nodes: "2:", run: ./worker}
