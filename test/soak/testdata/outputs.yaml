run: head -c 50000 /dev/urandom > model
array: 2
outputs: [model]
