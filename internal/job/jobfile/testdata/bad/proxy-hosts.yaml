command: [/bin/true]
proxy:
  "*.example.com": web
  llm: api.example.com
  example.com/a: a
  example.com/b: b
  example.org:
