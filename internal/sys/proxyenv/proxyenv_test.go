// SPDX-License-Identifier: Apache-2.0

package proxyenv

import (
	"slices"
	"testing"
)

type mapEnv map[string]string

func (e mapEnv) Set(name, value string) { e[name] = value }

func (e mapEnv) Lookup(name string) (string, bool) {
	value, ok := e[name]
	return value, ok
}

func TestUndo(t *testing.T) {
	t.Parallel()
	env := mapEnv{"other": "1", "replaced": "own", "empty": ""}
	Apply(env, map[string]string{"replaced": "ours", "empty": "ours", "added": "ours", "changed": "ours"})
	env.Set("changed", "by the task")
	var environ []string
	for name, value := range env {
		environ = append(environ, name+"="+value)
	}
	slices.Sort(environ)
	if got := Undo(environ); !slices.Equal(got, []string{"changed=by the task", "empty=", "other=1", "replaced=own"}) {
		t.Errorf("Undo(%q) = %q", environ, got)
	}
}

func TestUndoTakesTheHookOutOfPythonPath(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		own, addedLater string
		want            []string
	}{
		{"", "", nil},
		{"src:lib", "", []string{"PYTHONPATH=src:lib"}},
		{"src", "/later:", []string{"PYTHONPATH=/later:src"}},
	} {
		env := mapEnv{"PYTHONPATH": tc.own}
		Apply(env, map[string]string{"https_proxy": "ours"})
		PrependPythonPath(env, "/hook")
		env["PYTHONPATH"] = tc.addedLater + env["PYTHONPATH"]
		var environ []string
		for name, value := range env {
			environ = append(environ, name+"="+value)
		}
		if got := Undo(environ); !slices.Equal(got, tc.want) {
			t.Errorf("Undo(%q) = %q, want %q", environ, got, tc.want)
		}
	}
}
