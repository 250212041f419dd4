// SPDX-License-Identifier: Apache-2.0

package usualwords

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestScriptLine(t *testing.T) {
	t.Parallel()
	script := filepath.Join(t.TempDir(), "job.sh")
	if err := os.WriteFile(script, []byte("#!/bin/sh\n#SBATCH -t 5\necho\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for typed, want := range map[string]string{
		"S":                             "S --",
		"S a --lr 1 -j 2 --fresh":       "S -- a --lr 1 -j 2 --fresh",
		"S --gpus 1 -y --lr 1 --gpus 2": "S -- --gpus 1 -y --lr 1 --gpus 2",
		"S --gpus 1 -y":                 "--gpus 1 -y S --",
		"S -j 2 -- -j 3":                "-j 2 S -- -j 3",
		"-d afterok:2 -o x.log S":       "--sbatch-option=--dependency=afterok:2 --sbatch-option=--output=x.log S --",
		"S a --on slurm b --keep-done":  "--on slurm --keep-done S -- a b",
		"S -- --on slurm":               "S -- --on slurm",
		"S a -- --on slurm":             "S -- a -- --on slurm",
		"--mem 4G -p gpu -j 2 -N2 S":    "--sbatch-option=--mem=4G --sbatch-option=--partition=gpu -j 2 --sbatch-option=--nodes=2 S --",
		"--exclusive --time=5 S x":      "--sbatch-option=--exclusive --sbatch-option=--time=5 S -- x",
		"--force --hosts a,b S":         "--fresh --on=ssh:a,b S --",
		"-- S a":                        "-- S a",
		"S {index}":                     "S {index}",
		"--time=1h a.yaml":              "--timeout=1h a.yaml",
	} {
		root := newTree()
		findSubcommand(root, "run").Flags().StringArray(SbatchFlag, nil, "")
		words := strings.Fields("run " + typed)
		for i, word := range words {
			if word == "S" {
				words[i] = script
			}
		}
		got := strings.ReplaceAll(strings.Join(Translate(root, words).Args[1:], " "), script, "S")
		if got != want {
			t.Errorf("%s: %s, want %s", typed, got, want)
		}
	}
}

func TestScriptThatTakesOptionsGetsThem(t *testing.T) {
	t.Parallel()
	for text, takesOptions := range map[string]bool{
		"#!/bin/sh\ntrain \"$@\"\n":                  true,
		"#!/bin/sh\nwhile getopts y x; do :; done\n": true,
		"#!/bin/sh\nfor a; do echo $a; done\n":       true,
		"#!/usr/bin/python3\n#SBATCH -t 5\n":         true,
		"#!/bin/bash\necho ${#FILES[@]}\n":           false,
		"#!/bin/sh\nfor a in 1 2; do :; done\n":      false,
	} {
		script := filepath.Join(t.TempDir(), "job")
		if err := os.WriteFile(script, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		got := arrangeScriptLine(findSubcommand(newTree(), "run"), []string{script, "--gpus", "1", "--on", "slurm"})
		want := "--gpus 1 --on slurm " + script + " --"
		if takesOptions {
			want = "--on slurm " + script + " -- --gpus 1"
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q: got %q, want %s", text, got, want)
		}
	}
}
