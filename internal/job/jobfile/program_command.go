// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"bytes"
	"io"
	"os"
	"strings"

	"github.com/volley-batch/volley/internal/job/batchscript"
)

// CommandOfProgram returns the words that run a script or a binary. It returns nil for any other file, and for a script
// of a batch system, about which Load has more to say.
func CommandOfProgram(path string) []string {
	const headBytes = 64 << 10
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() { // opening a pipe would block
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close() // opened for reading
	head, err := io.ReadAll(io.LimitReader(f, headBytes))
	if err != nil || hasJobFileKey(head, nil) || batchscript.HasDirectives(string(head)) {
		return nil
	}
	program := interpreter(path, string(head))
	startsByItself := info.Mode().Perm()&0o111 != 0 && bytes.HasPrefix(head, []byte("#!"))
	switch {
	case program == "" && !isExecutable(head):
		return nil
	case program != "" && !startsByItself:
		return []string{program, path}
	case strings.Contains(path, "/"):
		return []string{path}
	}
	return []string{"./" + path}
}
