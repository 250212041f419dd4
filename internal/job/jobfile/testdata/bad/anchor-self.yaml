command: &a [x, *a]
