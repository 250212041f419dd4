run: echo {index} of {size}
array: 100000000
