command: [prog, "{lr}"]
sweep: {points: {job: "search:3", best: 0}}
