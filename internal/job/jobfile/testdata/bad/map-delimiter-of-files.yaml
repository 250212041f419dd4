command: [prog]
map: {over: data/*.csv, delimiter: ";"}
