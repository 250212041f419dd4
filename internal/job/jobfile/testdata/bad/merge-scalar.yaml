command: [prog]
resources:
  <<: 5
