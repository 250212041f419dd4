run: echo task {index}; sleep 0.1; echo '{"loss":1}' > results.json
array: 40
