command: ["", x]
