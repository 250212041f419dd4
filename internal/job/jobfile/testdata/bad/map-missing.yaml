command: [prog, "{records}"]
map: {over: data/b.csv}
