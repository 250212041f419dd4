command: [/bin/true]
proxy: {"https://API.example.com/v1": llm, "localhost:8000": llm, "*": web}
