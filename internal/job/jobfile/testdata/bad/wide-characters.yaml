name: x # 日本語
command: [echo, "日本 {nope}"]
