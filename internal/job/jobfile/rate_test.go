// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"strings"
	"testing"
)

func TestStartRate(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"5/1s":                                 "5 in 1000 ms",
		"5/s":                                  "5 in 1000 ms",
		"100/min":                              "100 in 60000 ms",
		"1000/h":                               "1000 in 3600000 ms",
		"7":                                    "write 7/s, 7/min or 7/h",
		"0":                                    "would start no task",
		"0/s":                                  "would start no task",
		"0.5/s":                                "1/2s",
		"5/1ms":                                "100ms to 366d",
		"5/calendar-day":                       "5/day",
		"5/s\nmultiNode: {nodes: 2}":           "ranks start together",
		"5/s\nmap: {over: a.csv, serve: true}": "starts once",
	} {
		file, err := parse("job.yaml", []byte("run: a\nrate: "+text), Options{})
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%d in %d ms", file.Spec.GetStartRate().GetStarts(), file.Spec.GetStartRate().GetWindowMs())
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
