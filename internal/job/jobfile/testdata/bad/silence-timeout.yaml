run: python train.py
silenceTimeout: 10ms
