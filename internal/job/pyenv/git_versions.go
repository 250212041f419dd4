// SPDX-License-Identifier: Apache-2.0

package pyenv

import (
	"cmp"
	"os/exec"
	"path/filepath"

	"github.com/pelletier/go-toml/v2"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// VersionsSetting has a line "NAME=VERSION FOLDER" for each package among the recipe's files that asks git for its version.
// NAME is empty if pyproject.toml has none.
const VersionsSetting = "VOLLEY_VERSIONS"

var (
	gitVersionPluginRE = lazyregexp.New(`setuptools[-_]scm|use_scm_version|hatch[-_]vcs|uv-dynamic-versioning`)
	tagVersionRE       = lazyregexp.New(`\d+(\.\d+)+((a|b|rc)\d+)?`)
)

// addGitVersions sets VersionsSetting, since nodes get no repository. It takes the last tag alone, so that a commit needs no new build.
func addGitVersions(settings Settings, files []*volleyv1.EnvironmentFile, paths map[*volleyv1.EnvironmentFile]string) {
	for _, file := range files {
		dir, name := filepath.Split(paths[file])
		if (name == "pyproject.toml" || name == "setup.py") && gitVersionPluginRE.MatchString(readOptional(paths[file])) {
			tag, _ := exec.Command("git", "-C", dir, "describe", "--tags", "--abbrev=0", "--match=*[0-9].[0-9]*").Output() // there may be none
			var config struct{ Project struct{ Name string } }
			_ = toml.Unmarshal([]byte(readOptional(dir+"pyproject.toml")), &config) // the installer reports an invalid file
			settings[VersionsSetting] += config.Project.Name + "=" + cmp.Or(tagVersionRE.FindString(string(tag)), "0.1.dev0") + " " + filepath.Dir(file.GetPath()) + "\n"
		}
	}
}
