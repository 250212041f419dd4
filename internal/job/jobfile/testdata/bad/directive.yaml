%YAML 1.2
---
command: [/bin/true]
