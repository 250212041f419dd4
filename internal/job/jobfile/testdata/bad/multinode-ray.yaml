command: [/bin/true]
placement_group: {bundles: []}
