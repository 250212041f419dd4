command: [/bin/true]
inputs: [tarin.py]
