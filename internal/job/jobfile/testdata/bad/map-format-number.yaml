command: [prog]
map: {over: data/a.csv, format: 3}
