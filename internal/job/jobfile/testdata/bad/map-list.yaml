command: [prog]
map: [data]
