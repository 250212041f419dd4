command: [/bin/true]
workdir: train.py
