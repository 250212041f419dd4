# a comment
---
command: [/bin/true]
...
