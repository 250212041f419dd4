command: [/bin/true]
---
command: [/bin/true]
