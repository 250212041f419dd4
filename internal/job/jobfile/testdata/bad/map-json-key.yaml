command: [prog, "{text}", "{langg}"]
map: {over: data/rows.jsonl}
