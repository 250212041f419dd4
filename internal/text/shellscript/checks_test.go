// SPDX-License-Identifier: Apache-2.0

package shellscript

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestStrictScripts(t *testing.T) {
	t.Parallel()
	// Like Python, it ignores SIGPIPE and exits with 1 when it cannot write.
	const writer = `sh -c 'trap "" PIPE; while echo y; do :; done; exit 1' 2>/dev/null`
	for _, tc := range []struct {
		script, out string
		status      int
		says        string
	}{
		{script: "false; echo no", status: 1},
		{script: "cat missing | cat; echo no", status: 1, says: "cat missing has failed with exit status 1 before a pipe"},
		{script: "sh -c 'echo a; exit 3' | cat | cat", out: "a", status: 3},
		{script: "sh -c 'echo a; exit 3' | head -n 1", out: "a", status: 3},
		{script: "sh -c 'exit 3' | sh -c 'cat; exit 4'", status: 4},
		{script: "{ echo a; false; echo no; } >f | cat", status: 1, says: "stage 1 has failed"},
		{script: "{ false | cat; echo no; } | cat", status: 1},
		{script: "f() { false | cat; }; f; echo no", status: 1},
		{script: "x=$(false | cat); echo no", status: 1},
		{script: "x=`false | cat`; echo no", status: 1},
		{script: "set -eu\nIFS=x\nfalse |\n  cat # a | b\necho no", status: 1},
		{script: "yes | head -n 1; echo b", out: "y b"},
		{script: writer + " | cat | head -n 1", out: "y"},
		{script: "cat /dev/zero | tr '\\0' a | head -c 2", out: "aa"},
		{script: "echo a | grep b | wc -l", out: "0"},
		{script: "grep a missing | wc -l", out: "0", status: 2},
		{script: "echo /dev/null | xargs grep a | wc -l", out: "0"},
		{script: "x=$(ls *.pt 2>/dev/null | tail -n 1); echo a$x", out: "a"},
		{script: "for i in 1 2; do [ $i = 1 ] && echo $i; done | sort", out: "1"},
		{script: "if sh -c 'echo a; exit 1' | grep -q a; then echo b; fi", out: "b"},
		{script: "if false | cat; then echo no; else echo a; fi", out: "a"},
		{script: "false | cat || echo a; ! false | cat && echo b", out: "a b"},
		{script: "{ false || true; } | cat; x=$(seq 3 | tail -n 1); echo $x", out: "3"},
		{script: "false || echo $? | cat", out: "1"},
		{script: "cat <<A | cat - /dev/fd/3 3<<B\na\nA\nb\nB\necho c", out: "a b c"},
		{script: "exec 9>f; sh -c 'echo a >&9' | cat; cat f", out: "a"},
		{script: "set -- a b; seq 1 | while read -r n; do echo $n $2; done", out: "1 b"},
		{script: "case a in a) seq 1 | cat ;; esac", out: "1"},
		{script: "set +e\nfalse | cat; echo a", out: "a"},
		{script: "seq 1 | cat\nno-such-program", out: "1", status: 127, says: " 2: no-such-program"},
		{script: "(exit 3) & (echo a) & wait; echo no", out: "a", status: 3, says: "in the background has failed"},
		{script: "for i in 1 2; do false | cat & done; wait", status: 1},
		{script: "(exit 3) & while [ -e /proc/$! ] || ps -p $! >/dev/null 2>&1; do sleep 0.01; done", status: 3},
		{script: "seq 1 & wait; seq 1 | cat & wait # end", out: "1 1"},
	} {
		for _, shell := range []string{"sh", "bash"} {
			cmd := exec.CommandContext(t.Context(), shell, "-c", Strict(tc.script))
			var said strings.Builder
			cmd.Dir = t.TempDir()
			cmd.Stderr = &said
			out, _ := cmd.Output() // the status tells
			got := strings.Join(strings.Fields(string(out)), " ")
			if status := cmd.ProcessState.ExitCode(); got != tc.out || status != tc.status || !strings.Contains(said.String(), tc.says) {
				t.Errorf("%s -c %q: got %q, status %d and %q, want %+v", shell, tc.script, got, status, said.String(), tc)
			}
		}
	}
}

func TestNeedsBash(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		"a | b; . ./c; [ -e d ]": false, "f() { local a=1; export b; }": false, "echo source": false, "a (": false,
		"source a": true, "[[ -e a ]]": true, "a=(1 2)": true, "a <(b)": true, "a &> log": true, "set -eo pipefail": true,
	} {
		if got := NeedsBash(text); got != want {
			t.Errorf("NeedsBash(%q) = %v", text, got)
		}
	}
}

func TestFindBackground(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{"launch": "#!/bin/sh\nnohup train >log &\necho $! >pid\n", "loop.sh": "sh loop.sh"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	last := Background{IsLast: true, IsUnwatched: true}
	for text, want := range map[string]Background{
		"train": {}, "a & b & wait": {}, "server & train; kill $!": {}, "sh loop.sh": {},
		"server & train": {IsUnwatched: true}, "./launch; report": {IsUnwatched: true},
		"train &": last, "train | tee log &": last, "for i in 1 2; do train $i & done": last, "f() { train & }; f": last,
		"cd . && env A=1 bash -x launch": last, "./launch": last, "sh -c 'train &'": last, "cat list | while read -r a; do train & done": last,
	} {
		for _, command := range [][]string{{"/bin/sh", "-c", Strict(text)}, {"/bin/sh", "-c", BashLauncher, text}} {
			if got := FindBackground(dir, command); got != want {
				t.Errorf("%q: got %+v, want %+v", text, got, want)
			}
		}
	}
}
