command: [prog]
resources:
  <<: [[1]]
