run: |
  set -e   # train.py in a comment is none
  . ./lib/a.py
  python3 "train.py" --lr 1 > points.csv 2>&1
  ./train && cat 'data/two.txt' | sort
