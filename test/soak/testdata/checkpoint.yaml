run: |
  date > "$VOLLEY_CHECKPOINT_DIR/step"
  sleep 2
  [ $VOLLEY_ATTEMPT != 1 ]
retry: {attempts: 3}
checkpoint: {every: 5m}
