run: echo hi
timeout: 0
