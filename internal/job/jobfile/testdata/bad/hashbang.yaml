run: |
  #!/usr/bin/env python3
  print({x}, {y}, {x})
sweep: {params: {x: [1, 2]}}
