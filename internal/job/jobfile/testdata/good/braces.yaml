# Braces that hold no name are text, in every place.
run: |
  set -- "${HOME:-none}" ${lr}
  { awk '{print $1}' x; echo {a,b} "$#"; }
  # {lr} was 0.1
  cat > cfg.json <<EOF
  {"lr": {lr}, "name": "{{lr}}", "nested": {"seed": {seed}}}
  EOF
  echo $(( {seed} + 1 ))
env: {JSON: '{"a": {"lr": {lr}}, "b": {}}', BACK: "${HOME}/x", OPEN: "{", CLOSE: "a}"}
sweep: {params: {lr: [0.1, 0.2], seed: {repeat: 2}}}
