// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/jobfile"
)

// splitWords splits at spaces, and makes a space of each ~.
func splitWords(line string) (words []string) {
	for word := range strings.FieldsSeq(line) {
		words = append(words, strings.ReplaceAll(word, "~", " "))
	}
	return words
}

func TestProgramIsFound(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"python -u train.py":             "train.py",
		"uv run python -m pkg.fit":       "pkg/fit.py",
		"A=1 ./simulate a.py":            "./simulate",
		"nice -n 5 ffmpeg -i {}":         "ffmpeg",
		"sh -c cd~x~&&~convert~{}":       "convert",
		".~env.sh;~Rscript~model.R~|~wc": "model.R",
		"sleep 1":                        "sleep",
	} {
		c := parseCommand(splitWords(line), "sh")
		if got := c.findProgram(); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func TestSweepPlacesParameters(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ params, command, want string }{
		{"a=1 b=2", "p", "p {args}"},
		{"a=1 b=2", "p {a:03d}", "p {a:03d} {b:argparse}"},
		{"a=1", "p ${a} {{a}}", "p ${a} {{a}} {args}"},
		{"a=1", "A={a} p", "p"},
		{"size=1 count=2", "p {size}", "p {size} {count:argparse}"},
		{"a=1", "p~>~log", "p > log {args}"},
		{"a=1", "sh -ec p~{a}", "p {a}"},
		{"a=1", "bash -o errexit -c p~{a}", "p {a}"},
		{"a=1", "zsh -c -- p~{a}", "p {a}"},
		{"a=1", "sh -c p~$@", "sh -c p $@ sh {args}"},
		{"a=1", "sh -c p~$0", "sh -c p $0 {args}"},
		{"a=1", "sh -c p~$1 _", "sh -c p $1 _ {args}"},
		{"a=1", "p -c > {a} -d | x", "p -c > {a} -d | x"},
		{"a=1", "p {a} > log", `'>' would be an argument of p; for the shell, put the whole command in one pair of quotes, in which \> stays an argument`},
		{"a=1", "p~|~q", "'p | q' has several commands: write {a} where the value belongs"},
	} {
		j, err := NewSweep(t.Context(), Sweep{Params: splitWords(tt.params), Command: splitWords(tt.command)}, jobfile.Options{})
		var got string
		if err != nil {
			got = err.Error()
		} else {
			got = strings.Join(j.command.words, " ")
		}
		if got != tt.want {
			t.Errorf("%s -- %s: got %s, want %s", tt.params, tt.command, got, tt.want)
		}
	}
}

func TestFlagsBecomeSettings(t *testing.T) {
	t.Parallel()
	o := jobfile.Options{Set: []string{"timeout=2h"}}
	err := Flags{Array: "0-99%8", GPUs: "8", Memory: "4g", Retries: "2"}.CompleteOptions(&o, []string{"torchrun", "train.py"})
	got := strings.Join(o.Set, " ") + " " + strings.Join(o.Env, " ")
	const want = `array="0-99" concurrency=8 resources.gpu=8 resources.memory="4GiB" retry.attempts=3 timeout=2h PET_NPROC_PER_NODE=8`
	if got != want || err != nil {
		t.Errorf("got %s and %v, want %s", got, err, want)
	}
	var plain jobfile.Options
	if err := (Flags{}).CompleteOptions(&plain, []string{"true"}); err != nil || plain.Line != nil {
		t.Errorf("a command without the flags has become a line: %v", err)
	}
}
