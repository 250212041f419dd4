command: [/bin/true]
concurrency: many
