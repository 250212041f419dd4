command: [/bin/true]
metric: [val_loss]
