name: café
command: [x]
