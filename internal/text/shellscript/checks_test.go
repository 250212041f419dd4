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
		{script: "sh bad && echo no; echo no", out: "a", status: 3, says: "sh bad has failed with exit status 3, which ends the script"},
		{script: "cat missing && echo no\necho no", status: 1},
		{script: "for i in 1 2; do true && sh bad &&\necho no; done", out: "a", status: 3},
		{script: "false || sh bad && echo no; echo no", out: "a", status: 3},
		{script: "[ -e f ] && sh bad && echo no; command -v missing && echo no; grep -q z bad && echo no; echo b", out: "b"},
		{script: "seq 1 && [ -e f ] && echo no; seq 1 && cat <<A && echo c\nb\nA\necho d", out: "1 1 b c d"},
		{script: "for i in 1 2; do sh bad && break; done; sh bad && ok=1; sh bad >/dev/null 2>&1 && echo no; echo b", out: "a a a b"},
		{script: "has() { [ -e $1 ]; }; has f && echo no; v=false; $v && echo no; echo b", out: "b"},
		{script: "f() { sh bad && echo no; echo b; }; if f; then echo c; fi; set +e; sh bad && echo no; echo $?", out: "a b c a 3"},
		{script: "sh bad && echo no || echo b; echo c", out: "a b c"},
		{script: "echo 'false; true' >f; bash -c '. ./f && echo a; echo b'", out: "a b"},
		{script: "echo $(sh bad)", status: 3},
		{script: "export v=$(sh bad); echo no", status: 3},
		{script: "for f in `sh bad`; do echo no; done; echo no", status: 3},
		{script: "echo 'seq 2' >f; for i in $(sh f); do printf '%s-' \"$(sh f)\"; done; echo $(cat missing) ${i:-$(sh bad)}", out: "1 2-1 2-2"},
		{script: "grep z bad; echo $?; { grep z bad; v=$?; echo $v; } | cat; grep z bad; exit", out: "1 1", status: 1},
		{script: "bash -c 'set -o pipefail; sh bad | cat; v=$?; echo $v'", out: "a 3"},
		{script: "bash -c 'sh bad | cat; echo ${PIPESTATUS[0]}'", out: "a 3"},
		{script: "until [ -e g ]; do cat f && touch g; touch f; done; echo a", out: "a"},
		{script: "f() { sh bad; echo no; }; f && echo no", out: "a", status: 3},
		{script: "seq 1 && seq 1 & wait; echo b", out: "1 1 b"},
		{script: "sh bad | grep a && echo no", out: "a", status: 3},
		{script: "sh bad | grep -v z >f || exit 4", status: 4},
		{script: "sh bad | grep -v z >f && echo no; echo no", status: 3},
		{script: "cat missing | grep z && echo no; echo no", status: 2, says: "cat missing has failed"},
		{script: "seq 1 | grep z && echo no; seq 1 | grep 1 && echo b; sh bad | grep -q a && echo c", out: "1 b c"},
		{script: "{ sh bad; echo no; } | cat && echo no", out: "a", status: 3},
		{script: "(sh bad; echo no) && echo no", out: "a", status: 3},
		{script: "bash -c '{ echo a; exit 3; } | cat'", out: "a", status: 3},
		{script: "v='b  c'; sh -c \"echo '$v' \\\"\\$0\\\" | tr ' ' _; sh bad | cat\" it\\'s", out: "b__c_it's a", status: 3},
		{script: "sh bad | cat # pipefail", out: "a", status: 3},
		{script: "echo \"no pipefail\"; sh bad | cat", out: "no pipefail a", status: 3},
		{script: "trap 'echo b' EXIT; sh bad & wait", out: "a b", status: 3},
		{script: "sh bad & while ps -p $! >/dev/null; do sleep 0.01; done; exit 0", out: "a", status: 3},
		{script: "true & exit 0; echo no"},
		{script: "v=$(sh bad; echo b); echo no", status: 3},
		{script: "for f in z echo; do grep -c $f bad; done | sort", out: "0 1"},
		{script: "{ echo b; grep z bad; grep z bad; } | cat || echo no", out: "b"},
		{script: "{ grep z missing; echo no; } | cat", status: 2},
		{script: "cat bad | (cd . && grep z) | wc -l", out: "0"},
		{script: "{ seq 1; [ -e f ] && echo no; } | cat", out: "1"},
		{script: "find . -type f -exec grep z {} + | wc -l", out: "0"},
		{script: "sh bad; rc=$?; echo $rc", out: "a 3"},
		{script: "sh bad | cat\nif [ $? -ne 0 ]; then echo b; fi", out: "a b"},
		{script: "sh bad; echo $?", out: "a", status: 3, says: "sh bad has failed"},
		{script: "n=$(grep -c z bad); cat bad | grep z >f; echo $n", out: "0"},
		{script: "sh bad | grep z >f; echo no", status: 3},
		{script: "if v=$(grep z bad); then echo no; fi; v=$(grep z bad) || echo b; grep z bad", out: "b", status: 1},
		{script: "grep -q z bad; echo no", status: 1, says: "grep has failed"},
		{script: "set -e; grep z bad; echo no", status: 1},
		{script: "[ -e f ]; echo no", status: 1, says: "a command in line 1 has failed"},
		{script: "v=$(for f in a b; do [ $f = a ] && echo $f; done); echo $v", out: "a"},
		{script: "v=$([ -e bad ] && sh bad); echo no", status: 3},
		{script: "bash -c 'i=0; ((i++)); let i--; echo $i; ((i > 0)); echo no'", out: "0", status: 1},
	} {
		for _, shell := range []string{"sh", "bash"} {
			cmd := exec.CommandContext(t.Context(), shell, "-c", Strict(tc.script))
			var said strings.Builder
			cmd.Dir = t.TempDir()
			if err := os.WriteFile(filepath.Join(cmd.Dir, "bad"), []byte("echo a; exit 3\n"), 0o600); err != nil {
				t.Fatal(err)
			}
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
		"for i in {1..3}; do a; done": true, "mkdir o/{train,val}": true, "[ a == a ]": true, "echo -e a": true, "a $RANDOM": true, `cut -d$'\t'`: true,
		"awk '{print $1,$2}' {}": false, "a {x} {{y}}": false, "[ a = a ]": false, "a -e": false,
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
