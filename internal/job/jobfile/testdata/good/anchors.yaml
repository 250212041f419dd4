command: [prog, "{lr}", "{depth}"]
sweep:
  params:
    lr: &grid {values: [1, 2]}
    depth:
      <<: *grid
      when: lr == 1
resources: {cpu: &one 1, gpu: *one}
