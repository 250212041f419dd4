run: |
  x=$(cat <<EOF
  {lr}
  EOF
  )
sweep: {params: {lr: [1]}}
