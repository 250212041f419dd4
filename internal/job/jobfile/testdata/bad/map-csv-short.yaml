command: [prog, "{id}"]
map: {over: data/short.csv}
