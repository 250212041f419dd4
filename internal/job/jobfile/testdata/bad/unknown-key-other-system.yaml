command: [/bin/true]
needs: [a]
