run: a
passEnv: {A: b}
secrets: TOKEN
