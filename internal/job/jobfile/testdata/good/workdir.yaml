run: python3 train.py > out.txt; cat data/one.txt
workdir: .
