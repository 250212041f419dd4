run: |
  #!python3 -u
  print()
