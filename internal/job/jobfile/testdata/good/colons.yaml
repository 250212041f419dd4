# A colon makes a mapping only if a space follows, or directly within braces.
command: [run, "{device}", 12:30, a:b]
env: {discovery.type: single-node, http-proxy: "http://p:80", "1X": a}
sweep: {params: {device: [cuda:0, cuda:1, 12:30, a:b:c]}}
resources: {cpu:2}
