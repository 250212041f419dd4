// SPDX-License-Identifier: Apache-2.0

package provider

import (
	"fmt"
	"strings"

	"github.com/volley-batch/volley/internal/job/nodefacts"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/shellscript"
)

// setupScript takes the setup with the lines before and after it, and the names that it exports literally. These, and search paths, are passed on
// even if they have not changed: a job of Slurm begins with its submitter's variables, who may have done the same setup.
// It does without `set -e`, which profiles and the scripts of conda and modules do not survive.
const setupScript = `export VOLLEY_STARTED_AT="${VOLLEY_STARTED_AT:-$(date +%%s)}"
volley_before=$(echo; command -p env; echo .)
volley_changed() {
  command -p env | while IFS= read -r volley_line; do
    volley_name=${volley_line%%%%=*}
    case $volley_name in
    *[!A-Za-z0-9_]* | _ | PWD | OLDPWD | SHLVL | VOLLEY_* | volley_*) continue ;;
    *PATH) ;;
    *) case $volley_before in *"
$volley_line
"*) case " ${volley_exported:-} " in *" $volley_name "*) ;; *) continue ;; esac ;; esac ;;
    esac
    printf ' %%s' "$volley_name"
  done
}
volley_check() { [ "$1" = 0 ] || { echo "--setup has failed with exit status $1" >&2; exit "$1"; }; }
volley_source=${BASH_SOURCE:-}
[ -z "${BASH_VERSION:-}" ] || trap 'volley_status=$?; [ "${BASH_SOURCE:-}" != "$volley_source" ] || volley_check $volley_status' ERR
%s{ :
%s
} </dev/null
volley_check $?
[ -z "${BASH_VERSION:-}" ] || trap - ERR
%sexport VOLLEY_TASK_ENV="${VOLLEY_TASK_ENV:-}%s$(volley_changed)"
`

var exportRE = lazyregexp.New(`^[ \t]*export[ \t]+(\w+)`)

// SetupScript returns lines for a POSIX shell that run a pool's setup without standard input. A worker that the
// shell starts afterwards gives its tasks what the setup has exported, and counts --max-runtime from before it.
func SetupScript(setup string) string { return wrapSetup("", setup, "") }

// wrapSetup is SetupScript with lines around the setup, which may put more names into volley_exported.
func wrapSetup(before, setup, after string) string {
	if strings.TrimSpace(setup) == "" {
		return ""
	}
	setup = strings.ReplaceAll(setup, "\r\n", "\n")
	var names strings.Builder
	for statement := range strings.Lines(setup) {
		if m := exportRE.FindStringSubmatch(statement); m != nil {
			names.WriteString(" " + m[1])
		}
	}
	// It gets the checks of a script that has chosen `set -e`, without that.
	checked := strings.Replace(shellscript.Strict(shellscript.Errexit+setup), shellscript.Errexit, "", 1)
	return fmt.Sprintf(setupScript+"export %s=%s\n", before, checked, after, names.String(), nodefacts.SetupVariable, nodefacts.SetupDigest(setup))
}
