seed: 0
ckpt_path: null
model:
  lr: 0.01
  hidden: 64
trainer:
  max_epochs: 9
  enable_progress_bar: false
  log_every_n_steps: 5
