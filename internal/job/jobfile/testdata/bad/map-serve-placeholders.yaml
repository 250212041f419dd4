command: [prog, "{line}", "{records}", "{index}", "{job}"]
map: {over: data/a.csv, format: lines, serve: true}
