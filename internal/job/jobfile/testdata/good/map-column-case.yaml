command: [prog, "{name}"]
map: {over: data/case.csv}
