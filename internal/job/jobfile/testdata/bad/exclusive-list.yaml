command: [/bin/true]
resources: {exclusive: [true]}
