run: "true"
limits: [{name: matlab, slotsPerTask: 2}]
