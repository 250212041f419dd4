name: x
array: 5
