command: [*prog]
