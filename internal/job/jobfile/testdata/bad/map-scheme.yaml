command: [prog]
map: {over: "gs://bucket/prefix/*"}
