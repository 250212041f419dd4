command: [prog, "{text}", "{lang}"]
map: {over: data/rows.jsonl, format: auto}
