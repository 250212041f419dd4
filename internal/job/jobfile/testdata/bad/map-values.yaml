command: [prog]
map:
  over: data/a.csv
  delimiter: ";;"
  encoding: klingon
  serve: yes
  onError: ignore
