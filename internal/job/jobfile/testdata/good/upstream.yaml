command: [ask]
env: {VOLLEY_UPSTREAM_HUB_API: "https://api.example.com/v1"}
