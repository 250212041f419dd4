command: [/bin/true]
limits: [hub-api, Hub_API]
