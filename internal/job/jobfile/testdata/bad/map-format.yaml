command: [prog]
map: {over: data/a.csv, format: cvs}
