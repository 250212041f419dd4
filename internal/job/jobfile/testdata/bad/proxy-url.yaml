command: [/bin/true]
proxy: http://proxy.example.com:3128
