// SPDX-License-Identifier: Apache-2.0

package shellscript

import (
	"strings"
	"testing"
)

func TestWithErrexit(t *testing.T) {
	t.Parallel()
	for _, marked := range []string{ // ^ is where `set -e` goes, and ~ or @ the mark
		"", "python train.py {args}\n", "cd src && make", "~a | b > c", "a || true\nb", "a $(b)", "if a; then b; else c; fi",
		"export A=1\nB=2\necho start\ntrain", "set -eu\na\nb", "set -x\nset +e\na\nb", "set -o errexit; a; b", "#!/bin/bash -e\na\nb",
		"^a; b", "^a\nset -e\nb", "^A=$(a)\nb", "^echo > no/file\nb", "^(a; b)", "^a $(b; c)", "^for i in 1 2; do a; done", "^. ./all.sh",
		"^if a; then b; else c; d; fi", "^set -o pipefail\na\nb", "#!/bin/bash\n\n#SBATCH -c 2\n^a\nb", "#!/bin/sh\n^a )",
		"set -o pipefail -e\na\nb", "^set -x && find . -type f\na\nb", "^set -- -seed 1\na\nb",
		"^~a | b\nc", "~set -eu\na | b", "set -e; ~a | b; c", "set +e\na | b", "set -eo pipefail\na | b", "~a &", "^~a & b & wait",
		"^a & b; kill $!", "^(cd a && b); c", "^[ -e a ] && b; c", "^. ./a && b", "^~a && b; c", "^@a; b=$?", "set -e; grep a b; c",
		"sh -c 'a b'", "~sh -c 'a; b'", "echo a | b", "if a | grep -q b; then c; fi", "a $(b | c)", "~A=$(b | c)",
	} {
		got := WithErrexit(strings.NewReplacer("^", "", "~", "", "@", "").Replace(marked))
		if want := strings.NewReplacer("^", Errexit, "~", checksMark, "@", excusesMark).Replace(marked); got != want || WithErrexit(got) != want {
			t.Errorf("got %q and then %q, want %q", got, WithErrexit(got), want)
		}
	}
}
