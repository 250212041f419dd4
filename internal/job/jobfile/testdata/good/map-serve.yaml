run: echo $VOLLEY_INDEX; prog
map: {over: data/rows.csv, serve: lines, onError: skip, delimiter: comma, encoding: windows-1252}
