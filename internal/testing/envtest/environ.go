// SPDX-License-Identifier: Apache-2.0

package envtest

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// inherited are patterns for the only variables that tests get from the shell.
var inherited = []string{
	// How programs are found and started.
	"PATH", "USER", "LD_LIBRARY_PATH", "PYENV_ROOT", "PYENV_VERSION",
	// Go's compiler and runtime.
	"CC", "CGO_*", "GOCOVERDIR", "GODEBUG", "GOEXPERIMENT", "GOFLAGS", "GOGC", "GOMAXPROCS", "GORACE", "GOROOT", "GOTOOLCHAIN", "GOTRACEBACK",
	// Settings of the tests themselves. A new one begins with VOLLEY_TEST_.
	"CI", "RAPID_*", "VOLLEY_TEST_*", "VOLLEY_BENCH_*", "VOLLEY_SEED", "VOLLEY_SEEDS", "VOLLEY_HOSTILE_ROUNDS",
}

// nowhere is an address on which nobody can listen.
const nowhere = "127.0.0.1:0"

// Fixed returns the variables that are the same in all tests, as NAME=VALUE. Without them, programs
// would turn to the machine's own cloud, GPUs, Slurm cluster and settings.
func Fixed() []string {
	return []string{
		// A test with a fake metadata service overrides the first, and the address still leads nowhere.
		"AWS_EC2_METADATA_DISABLED=true", "AWS_EC2_METADATA_SERVICE_ENDPOINT=http://" + nowhere, "GCE_METADATA_HOST=" + nowhere,
		"CUDA_VISIBLE_DEVICES=", "SLURM_CONF=" + os.DevNull, "GIT_CONFIG_NOSYSTEM=1", "TZ=UTC",
	}
}

// Isolated returns the environment for tests that run in the current directory, as NAME=VALUE, and their
// new home. The caller removes the home.
func Isolated() (env []string, home string, err error) {
	cwd, err := os.Getwd()
	if err != nil {
		return nil, "", err
	}
	goFolders, err := goFolderVariables()
	if err != nil {
		return nil, "", err
	}
	home, err = makeHome(os.Getenv("VOLLEY_TEST_TMPDIR"), "/tmp", "/var/tmp", os.TempDir())
	if err != nil {
		return nil, "", err
	}
	env = slices.DeleteFunc(os.Environ(), func(variable string) bool { return !isInherited(variable) })
	return slices.Concat(env, goFolders, Fixed(), []string{
		"HOME=" + home, "TMPDIR=" + filepath.Dir(home), "LANG=C.UTF-8",
		"VOLLEY_DIR_CEILING=" + cwd, // a .volley in the clone or above it is the developer's
		"PYTHONDONTWRITEBYTECODE=1", // into the clone
	}), home, nil
}

func isInherited(variable string) bool {
	name, _, _ := strings.Cut(variable, "=")
	return slices.ContainsFunc(inherited, func(pattern string) bool {
		matches, _ := path.Match(pattern, name) // the patterns are valid
		return matches
	})
}

// goFolderVariables names the caches and settings of the go command, which would look for them in the new home.
func goFolderVariables() ([]string, error) {
	out, err := exec.Command("go", "env", "-json", "GOCACHE", "GOENV", "GOMODCACHE", "GOPATH").Output()
	var values map[string]string
	if err == nil {
		err = json.Unmarshal(out, &values)
	}
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	var env []string
	for name, value := range values {
		env = append(env, name+"="+value)
	}
	return env, nil
}

// makeHome makes a folder in the first of parents that is writable and part of no project.
// The shell's TMPDIR is a poor first choice: it is often too long for sockets, or closed to the users of tasks.
func makeHome(parents ...string) (string, error) {
	for _, parent := range parents {
		parent, err := filepath.EvalSymlinks(parent)
		if err != nil || !filepath.IsAbs(parent) || isInProject(parent) {
			continue
		}
		if home, err := os.MkdirTemp(parent, "volley-home-"); err == nil {
			return home, nil
		}
	}
	return "", fmt.Errorf("each of %q is read-only or lies below one of %q: name another folder in VOLLEY_TEST_TMPDIR", parents, projectMarks)
}

// projectMarks are what Volley looks for in the folders above a job.
var projectMarks = []string{".volley", ".git", "pyproject.toml"}

func isInProject(dir string) bool {
	for _, mark := range projectMarks {
		if _, err := os.Stat(filepath.Join(dir, mark)); err == nil {
			return true
		}
	}
	return filepath.Dir(dir) != dir && isInProject(filepath.Dir(dir))
}
