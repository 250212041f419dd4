command: python3 train.py
