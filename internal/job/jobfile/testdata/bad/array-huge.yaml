command: [/bin/true]
array: 9223372036854775808
