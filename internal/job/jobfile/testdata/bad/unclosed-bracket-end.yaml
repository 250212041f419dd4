name: x
command: [python3, train.py
