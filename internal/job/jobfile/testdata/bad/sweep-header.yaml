run: echo {a}
sweep: {sampler: file, file: data/rows.csv, header: 0}
