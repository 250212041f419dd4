run: head -c 50000 /dev/urandom | tee /tmp/left > left; echo broken >&2; exit 3
array: 2
retry: {attempts: 2}
