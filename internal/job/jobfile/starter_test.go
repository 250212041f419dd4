// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestStarter(t *testing.T) {
	t.Parallel()
	commentedKey := regexp.MustCompile(`(?m)^# (\w+: )`)
	for words, want := range map[string]string{
		"python|train.py|--lr|0.1":               `[python, train.py, --lr, "{lr}"]`,
		"train|--batch-size=32|opt.lr=1e-3":      "batch_size: [32]\n    opt_lr: [1e-3]",
		"train|--n|1|--n|2|--id|007":             `[train, --n, "{n}", --n, "2", --id, "007"]`,
		"uv|--python|3.10|--index|3|{index}":     `[uv, --python, "3.10", --index, "{index}", "{{index}}"]`,
		"MODE=a b|train":                         "command: [train]\nenv: {MODE: \"a b\"}",
		"nice|-n|10|python|t.py|-n|3|-lr=0.1":    `[nice, -n, "10", python, t.py, -n, "{n}", "-lr={lr}"]`,
		"./fit|-x|-1|-X|2|-size|3|4":             `[./fit, -x, "{x}", -X, "2", -size, "3", "4"]`,
		"head|-n|3|t.py":                         `[head, -n, "3", t.py]`,
		"date>now":                               `run: "date>now"`,
		"train|--layers|100|100|--commit|123e45": `[train, --layers, "100", "100", --commit, "123e45"]`,
		"sleep 1":                                `run: "sleep 1"`,
	} {
		text, err := Starter(strings.Split(words, "|"))
		if err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s: got %s, %v; want %s", words, text, err, want)
			continue
		}
		all := commentedKey.ReplaceAll(text, []byte("$1"))
		if _, err := Parse("job.yaml", all); err != nil {
			t.Errorf("%s, with all keys: %v", words, err)
		}
		if err := validateBySchema(t, string(all)); err != nil {
			t.Error(err)
		}
	}
}

func TestStarterKnowsProgramWithSpace(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "my program")
	if err := os.WriteFile(program, []byte("#!/bin/sh\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	if text, err := Starter([]string{program}); !strings.Contains(string(text), "command: [\""+program+"\"]") {
		t.Errorf("got %s, %v", text, err)
	}
}

func TestStarterKeepsWords(t *testing.T) {
	t.Parallel()
	words := []string{"echo", "", "-", "--", "---", "...", "null", "~", "a: b", "#c", "*.csv", "x,y]", "'\"\\", "two\nlines\t", "月次", "\x1b[0m", " $HOME "}
	text, err := Starter(words)
	if err != nil {
		t.Fatal(err)
	}
	file, err := Parse("job.yaml", text)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(words, file.Spec.GetCommand()); diff != "" {
		t.Error(diff)
	}
	for _, bad := range [][]string{nil, {""}, {"cat", "\xff"}, {"VOLLEY_INDEX=1", "env"}} {
		if _, err := Starter(bad); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}
