command: [/bin/true]
proxy:
  *: web
