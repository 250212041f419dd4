#!/bin/sh
# Reports the day's total, which later steps know as {report.total}.
awk -F, '{ total += $2 } END { printf "{\"total\": %d}\n", total }' "out/$1.csv" > "$VOLLEY_RESULTS_JSON"
