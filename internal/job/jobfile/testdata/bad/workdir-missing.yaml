command: [/bin/true]
workdir: dta
