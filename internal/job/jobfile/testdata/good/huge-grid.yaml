command: [prog, "{a}{b}{c}"]
sweep: {params: {a: {repeat: 1000000}, b: {repeat: 1000000}, c: {repeat: 1000000}}}
