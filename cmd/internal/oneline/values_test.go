// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"strings"
	"testing"
)

func TestValuesAreEncoded(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"0.1,1e-3,-2":         "[0.1, 1e-3, -2]",
		".5,0.5e-3,25e-5":     "[.5, 0.5e-3, 25e-5]",
		"007,+5,123e45,0x10":  `["007", "+5", "123e45", "0x10"]`,
		"true,True,null,no":   `[true, "True", "null", "no"]`,
		`a b,it's,"q",$(a,b)`: `["a b", "it's", "\"q\"", "$(a,b)"]`,
		`a\,b,c\.d`:           `["a,b", "c\\.d"]`,
		":(,x":                `[":(", "x"]`,
		"../a,../b":           `["../a", "../b"]`,
		"2024-05-01":          `["2024-05-01"]`,
		"-1..5":               "{int: [-1, 5]}",
		"0..100..10":          "{range: [0, 101, 10]}",
		"08..10":              `["08", "09", "10"]`,
		"0.1..0.5":            "{float: [0.1, 0.5]}",
		"0..0.3..0.1":         "[0, 0.1, 0.2, 0.3]",
		"glob(do*.go)":        `["doc.go"]`,
		"do*.go":              `["doc.go"]`,
		"0.1..0.3:0.1":        "[0.1, 0.2, 0.3]",
		"range(0.1,0.4,0.1)":  "[0.1, 0.2, 0.3]",
		"range(0,1,0.4)":      "[0, 0.4, 0.8]",
		"range(3)":            "{range: [0, 3]}",
		"log(1e-5, 1e-1)":     "{log: [1e-5, 1e-1]}",
		"uniform(0,1,5)":      "{float: [0, 1], steps: 5}",
		"choice(1-5)":         `["1-5"]`,
		"relu(x)":             `["relu(x)"]`,
	} {
		got, err := parameter{name: "a", values: values, isSampled: true}.encodeValues()
		if got != want || err != nil {
			t.Errorf("%s: got %s and %v, want %s", values, got, err, want)
		}
	}
}

func TestDoubtfulValuesShowTheRightSpelling(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"":            "a=1,2,3",
		"1,,2":        "a=1,2",
		"1,5..9":      "a=1,5,6,7,8,9",
		"5..1":        "a=1..5",
		"1-5":         "a=1..5",
		"1..":         "a=1..5",
		"[0.1, 0.2]":  "a=0.1,0.2",
		"1 2":         "a=1,2",
		"yes, no":     `a=yes\, no`,
		`"a,b",c`:     `a=a\,b`,
		"0.1..0.5":    "a=uniform(0.1,0.5,5)",
		"range(0,.5)": "a=range(0.1,0.5,0.1)",
		"log(1,9)":    "--trials",
		"log(1)":      "a=log(1,100)",
		"lgo(1,9)":    "none of log",
		"01..999999":  "{a:06d}",
	} {
		if _, err := (parameter{name: "a", values: values}).encodeValues(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %s", values, err, want)
		}
	}
}
