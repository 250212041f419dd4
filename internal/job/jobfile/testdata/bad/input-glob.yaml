command: [/bin/true]
inputs: ["data/*.jpg", "[x"]
