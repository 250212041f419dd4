command: [prog, "{id}", "{ulr}"]
map: {over: data/a.csv}
