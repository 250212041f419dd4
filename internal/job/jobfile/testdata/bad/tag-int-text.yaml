command: [/bin/true]
priority: !!int "5"
