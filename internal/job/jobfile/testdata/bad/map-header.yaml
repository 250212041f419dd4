run: cat {records}
map: {over: data/rows.csv, header: [a, "", a], skip: -1, partitions: year}
