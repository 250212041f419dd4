name: a[31m
