command: [prog, "{path}"]
map: {over: data}
