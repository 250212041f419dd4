// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// CommandNames are Slurm's commands, which this program is under these names.
var CommandNames = []string{"sacct", "sbatch", "scancel", "scontrol", "sinfo", "squeue", "srun"}

// maxTempDirBytes keeps the path of the socket below the 104 bytes that macOS allows.
const maxTempDirBytes = 56

// profileRE finds where a script reads a file that may set PATH anew.
var profileRE = lazyregexp.New(`(?m)(^|[\s;&|])(source|\.)\s+\S*(profile|bashrc|bash_login)|^\s*(export\s+)?PATH=[^$\n]*$`)

// privateDir is a temporary folder that only the task's user can read. It has the script, the socket, and links to this
// program. Whoever has made it removes it.
type privateDir string

// listPrivateDirs returns the places that the folder with a token can have, the best first. Scripts clear their TMPDIR.
func listPrivateDirs(tempDir, token string) []privateDir {
	name := "volley-step-" + token
	dirs := []privateDir{privateDir(filepath.Join("/tmp", name))}
	fitsInPath := filepath.IsAbs(tempDir) && !strings.ContainsAny(tempDir, ": ")
	if !fitsInPath || len(tempDir) > maxTempDirBytes {
		return dirs
	}
	return append(dirs, privateDir(filepath.Join(tempDir, name)))
}

// RemoveTempDirs removes the temporary folders of a step that was killed. It needs the TMPDIR that the step was given.
func RemoveTempDirs(tempDir, token string) {
	removeTempDir(tempDir, token)
	for _, dir := range listPrivateDirs(tempDir, token) {
		dir.remove()
	}
}

func makePrivateDir(tempDir, token string) (privateDir, error) {
	var err error
	for _, dir := range listPrivateDirs(tempDir, token) {
		if err = os.Mkdir(string(dir), 0o700); err == nil {
			return dir, nil
		}
	}
	return "", fmt.Errorf("make a temporary folder: %w", err)
}

func (d privateDir) path(name string) string { return filepath.Join(string(d), name) }

func (d privateDir) remove() { _ = os.RemoveAll(string(d)) } // what stays is in a folder for temporary files

// writeFile returns the file's path.
func (d privateDir) writeFile(name string, content []byte) (string, error) {
	return d.path(name), os.WriteFile(d.path(name), content, 0o700)
}

// linkCommands makes the folder one for PATH.
func (d privateDir) linkCommands() error {
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	for _, name := range CommandNames {
		err = errors.Join(err, os.Symlink(program, d.path(name)))
	}
	return err
}

// exportCommands adds functions for bash, which a new PATH cannot hide. Other scripts do not get them, because
// `command -v srun` would print no path.
func (d privateDir) exportCommands(env environment) {
	for _, name := range CommandNames {
		env["BASH_FUNC_"+name+"%%"] = "() { '" + strings.ReplaceAll(d.path(name), "'", `'\''`) + `' "$@"; }`
	}
}

// mayResetPath reports whether a script that starts with these words may lose the PATH that it is given.
func mayResetPath(interpreter []string, text string) bool {
	for word := range strings.FieldsSeq(strings.Join(interpreter, " ")) {
		isShortOption := strings.HasPrefix(word, "-") && !strings.HasPrefix(word, "--")
		if word == "--login" || (isShortOption && strings.Contains(word, "l")) {
			return true
		}
	}
	mayMatch := strings.Contains(text, "profile") || strings.Contains(text, "bash_login") || strings.Contains(text, "bashrc")
	return (mayMatch || strings.Contains(text, "PATH=")) && profileRE.MatchString(text)
}
