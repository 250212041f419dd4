run: echo hi
timeout: 00:10:00
