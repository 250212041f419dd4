comand: [python3, train.py]
name: x
