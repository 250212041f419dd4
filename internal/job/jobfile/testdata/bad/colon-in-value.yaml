name: x
run: echo a: b
