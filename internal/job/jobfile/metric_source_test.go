// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestNeedsMetricFiles(t *testing.T) {
	t.Parallel()
	const metric = "\nmetric: {name: loss, goal: min}\n"
	padding := strings.Repeat("\x00", maxSearchedFile)
	dir := tree(t, map[string]string{
		"logs.py":    "# no results.json\nwriter.add_scalar('loss', 1)\n",
		"reports.py": "import helper\n",
		"helper.py":  "open('results.json', 'w')\n",
		"sdk.py":     "import volley\n",
		"reporter*":  padding + "VOLLEY_SOCKET",
		"logger*":    padding + "metrics.csv",
		"rows.txt":   "a\n",
	})
	for job, want := range map[string]bool{
		"run: python3 logs.py" + metric:                                              true,
		"run: ./logger" + metric:                                                     true,
		"run: python3 logs.py\n":                                                     false,
		"run: python3 reports.py" + metric:                                           false,
		"run: python3 sdk.py" + metric:                                               false,
		"run: ./reporter" + metric:                                                   false,
		"run: echo 1 > $VOLLEY_RESULTS_JSON" + metric:                                false,
		"run: echo {line}\nmap: {over: rows.txt}" + metric:                           false,
		"run: python3 logs.py\nmetric: {name: loss, goal: min, pattern: 'l=(\\S+)'}": false,
	} {
		file := filepath.Join(dir, "job.yaml")
		if err := os.WriteFile(file, []byte(job), 0o600); err != nil {
			t.Fatal(err)
		}
		l, err := Load(t.Context(), file, Options{})
		if err != nil {
			t.Fatalf("%s: %v", job, err)
		}
		if got := l.Spec.GetNeedsMetricFiles(); got != want {
			t.Errorf("%s needs metric files: %t", job, got)
		}
		l.Close()
	}
}
