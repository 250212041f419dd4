command: [/bin/true]
proxy: {https://API.example.com/v1: llm, localhost:8000: llm, localhost:8001: "own", http://10.0.0.7:81/v1: own, "[::1]:82": own, "*": web}
