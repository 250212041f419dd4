command: [prog]
map: {over: "s3://bucket/prefix/*/"}
