run: a
env: {A: b}
passEnv: [A, P, "X=y", VOLLEY_X]
secrets: [P, P, T=x]
