command: [/bin/true]
inputs: ["https://example.com/x", "{index}.txt"]
