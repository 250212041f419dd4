command: [prog, "{index}"]
array: 3
resources:
  gpu: {count: 2, model: "nvidia   H200", memory: 40GiB, share: 0.5}
  exclusive: true
placement: {pool: a100, zone: z1, labels: {disk: nvme, rack: 7}, strategy: spread}
estimate: 1h30m
