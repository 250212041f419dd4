command: [wc, "{path}"]
map: {over: "data/**/*.txt"}
