// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestWindowsScript: a script with Windows line ends is found among the words of what
// has started it, and nothing else is taken for one.
func TestWindowsScript(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, content := range map[string]string{
		"env.py": "#!/usr/bin/env python3\r\n", "job.sh": "echo\r\n", "unix.sh": "#!/bin/sh\necho '\r'\n",
		"table.csv": "a,b\r\n1,2\r\n", "module.py": "print(1)\r\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for words, want := range map[string]string{
		"./env.py -x": "./env.py", "cd . && (./env.py)": "./env.py", "bash -e job.sh": "job.sh", "sh " + dir + "/job.sh": dir + "/job.sh",
		"sh unix.sh table.csv": "", "python3 module.py": "", "source job.sh": "", "none.sh": "", "": "",
	} {
		got := WindowsScript(dir, strings.Fields(words))
		if got != "" != (want != "") || !strings.HasPrefix(got, want) {
			t.Errorf("%q: %q, want one about %q", words, got, want)
		}
	}
}
