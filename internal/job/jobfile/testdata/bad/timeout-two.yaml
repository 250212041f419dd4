run: echo hi
timeout: 10:30
