command:
name: x
