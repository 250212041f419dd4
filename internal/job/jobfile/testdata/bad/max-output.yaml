run: echo
maxOutput: 3GiB
