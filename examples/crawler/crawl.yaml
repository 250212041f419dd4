# Read 5,000 items of an API that allows 300 requests a second: 20 tasks, 17 seconds.
#
#   make examples
#   examples/crawler/crawler serve
#   volley limit create catalogue --rate 300/1s      # in another terminal
#   volley run examples/crawler/crawl.yaml
name: crawl

command: [./crawler, fetch, "{records}"]

map:
  over: items.txt
  shard: {rows: 250}

# The URL that the limit "catalogue" is for. Tasks use the one that they find in
# VOLLEY_LIMIT_URL_CATALOGUE in its place, and nothing else makes them keep the limit.
env: {VOLLEY_UPSTREAM_CATALOGUE: "http://127.0.0.1:8099"}

# They wait most of the time, so that two CPUs are enough to have all run at once: were
# they to end in turns, the API would have nothing to do while the next ones start.
resources: {cpu: 0.1, memory: 32MiB}
timeout: 10m
