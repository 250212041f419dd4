devices:
  - {count: 2, name: NVIDIA H200, memory: 141GiB}
