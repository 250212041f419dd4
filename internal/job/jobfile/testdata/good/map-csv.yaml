command: [prog, "{id}", "{url}"]
map: {over: data/rows.csv}
