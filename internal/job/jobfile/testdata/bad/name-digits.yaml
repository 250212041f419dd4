run: echo hi
name: 2024
