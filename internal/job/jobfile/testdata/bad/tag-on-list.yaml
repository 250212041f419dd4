command: !!str [a]
