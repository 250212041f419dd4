// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/secretvar"
	"github.com/volley-batch/volley/sharding"
)

// CheckSavePath refuses a place from which a job file would not find the line's files and results.
func CheckSavePath(path string) error {
	if path == "-" {
		return errors.New("--save takes the name of a file, such as job.yaml")
	}
	here, _ := os.Stat(".")
	there, err := os.Stat(filepath.Dir(path))
	if err != nil || !os.SameFile(here, there) {
		return fmt.Errorf("--save %s: the files and results of this line belong to this folder; write --save %s", path, sharding.ShellQuote(filepath.Base(path)))
	}
	return nil
}

// CheckSavedVariables keeps tokens and passwords out of a file that is likely to be committed.
func CheckSavedVariables(o jobfile.Options) error {
	env := slices.Clone(o.Env)
	for _, setting := range o.Set {
		if variable, isVariable := strings.CutPrefix(setting, "env."); isVariable {
			env = append(env, variable)
		}
	}
	for _, variable := range env {
		if name, _, hasValue := strings.Cut(variable, "="); hasValue && secretvar.IsSecretName(name) {
			return fmt.Errorf("--save would write the value of %s into the file; export it, and add --secret %[1]s", name)
		}
	}
	return nil
}

type newFile struct {
	path    string
	content []byte
}

// createFiles writes none of the files if one exists with another content.
func createFiles(files ...newFile) error {
	var missing []newFile
	for _, f := range files {
		if _, err := os.Lstat(f.path); err != nil {
			missing = append(missing, f)
		} else if old, _ := os.ReadFile(f.path); !bytes.Equal(old, f.content) {
			return fmt.Errorf("--save: %s exists already, with another content; remove it, or name another file", f.path)
		}
	}
	for _, f := range missing {
		file, err := os.OpenFile(f.path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
		if err != nil {
			return fmt.Errorf("--save: %w", err)
		}
		_, err = file.Write(f.content)
		if err := errors.Join(err, file.Close()); err != nil {
			_ = os.Remove(f.path)
			return fmt.Errorf("--save: %w", err)
		}
	}
	return nil
}
