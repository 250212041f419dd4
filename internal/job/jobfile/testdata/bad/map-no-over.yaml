command: [prog]
map: {format: csv}
