// SPDX-License-Identifier: Apache-2.0

package envbuild

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/pyenv"
)

const (
	// activationFile, in an entry, has the variables that conda's packages set on activation, such as JAVA_HOME. Each ends in a zero byte.
	activationFile     = "activation"
	maxActivationBytes = 64 << 10
	// activationScript writes that file, which is $0.
	activationScript = `for script in "$CONDA_PREFIX"/etc/conda/activate.d/*.sh; do . "$script"; done; env -0 >"$0"`
)

// readActivation returns the variables in the activationFile of an entry, without those that tasks have already.
func readActivation(entry string, r *Request) []string {
	path := filepath.Join(entry, activationFile)
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxActivationBytes { // a job's packages have written it
		return nil
	}
	text, _ := os.ReadFile(path)
	taken := pyenv.Variables(slices.Concat(r.TaskEnv, []string{"", "_", "PWD", "OLDPWD", "SHLVL", "PATH"}))
	for _, v := range r.Spec.GetEnv() {
		taken[v.GetName()] = ""
	}
	return slices.DeleteFunc(strings.Split(string(text), "\x00"), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		_, isTaken := taken[name]
		return isTaken
	})
}
