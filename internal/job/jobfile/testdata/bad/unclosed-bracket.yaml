name: x
command: [python3, train.py
concurrency: 5
