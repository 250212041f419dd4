// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"fmt"
	"testing"
)

func TestParseMultiProg(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"# roles\n\n0 head\n1-2 worker %t:%o\n": `[["head" "-v"] ["worker" "1:0" "-v"] ["worker" "2:1" "-v"]]`,
		"1\ta 'b c'\r\n* d \\\r\n %o\r\n":       `[["d" "0" "-v"] ["a" "b c" "-v"] ["d" "2" "-v"]]`,
		"2,0-1 a#b '%t' %o":                     `[["a#b" "%t" "1" "-v"] ["a#b" "%t" "2" "-v"] ["a#b" "%t" "0" "-v"]]`,
		"0,2 a":                                 "no line has a program for rank 1",
		"0-3 a":                                 `"0-3 a": there is no rank 3, since the step has 3`,
		"0-2":                                   `"0-2": want ranks such as 1-3, and then a program`,
		"all a":                                 `"all a": "all" is neither an index nor a range`,
		"* 'a":                                  `"* 'a": a quote is not closed`,
	} {
		commands, err := parseMultiProg(text, []string{"-v"}, 3)
		got := fmt.Sprintf("%q", commands)
		if err != nil {
			got = err.Error()
		}
		checkEqual(t, text, got, want)
	}
}
