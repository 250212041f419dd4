// SPDX-License-Identifier: Apache-2.0

package source

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestRewriteScript(t *testing.T) {
	t.Parallel()
	w := &templateWriter{fixed: map[string]string{"index": "7"}, written: map[string]string{"model_lr": "model.lr"}}
	installed := &volleyv1.InstalledEnvironment{Dir: "/home/p/src/.venv", Input: ".venv", Spellings: []string{"~/p/src/.venv"}}
	w.replacePaths(&volleyv1.Environment{Installed: installed, Programs: []string{"/usr/bin/python3"}}, "/home/p", "/home/p/src")
	for text, want := range map[string]string{
		"t {index} {index!:03d} {{index}} {{{index}}} ${index}": "t 7 007 {{index}} {7} ${index}",
		"t {model_lr} {model_lr!:.1e} {args!:argparse}":         "t {model.lr} {model.lr:.1e} {args}",
		"t {args!:hydra} {attempt}":                             "t {args:hydra} {attempt}",
		". .venv/bin/activate && python t.py":                   "true && python t.py",
		"./.venv/bin/python t.py; ~/p/src/.venv/bin/pytest":     "python t.py; pytest",
		"other.venv/bin/python":                                 "other.venv/bin/python",
		"/usr/bin/python3 /usr/bin/python3.9":                   "python /usr/bin/python3.9",
		"t --in=/home/p/data/x /home/p/src/t.py /home/p":        "t --in=../data/x ./t.py ..",
		"t /home/paper /mnt/home/p/x":                           "t /home/paper /mnt/home/p/x",
		"#!/home/p/src/.venv/bin/python -u\nprint('{index}')":   "#!/usr/bin/env python -u\nprint('{index}')",
	} {
		if got := w.rewriteScript(text); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}
