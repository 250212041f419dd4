run: ./train
checkpoint:
  mode: hook
  hook: kill -USR2 $VOLLEY_PID && cp state "$VOLLEY_CHECKPOINT_DIR"
