command: [prog, "{line}"]
map: {over: data/empty.txt}
