command: [prog, "{a}"]
map: {over: data/bad.jsonl}
