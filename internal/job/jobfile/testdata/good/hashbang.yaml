run: |
  #!/usr/bin/env -S python3 -u
  import os
  x = float(os.environ["VOLLEY_PARAM_X"])
  print(f"{x} {index}")
sweep: {params: {x: [1, 2]}}
