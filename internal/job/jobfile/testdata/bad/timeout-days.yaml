run: echo hi
timeout: 1-12:00:00
