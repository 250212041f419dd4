// SPDX-License-Identifier: Apache-2.0

package shellenv

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/loginenv"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/secretvar"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	digestPrefix = "VOLLEY_DIGEST_OF_"
	// WholeShell is the name for one digest of all variables, where it is not known which ones tasks read.
	WholeShell = "ALL_VARIABLES"
)

// ofSessionRE matches what differs between two terminals of one user.
var ofSessionRE = lazyregexp.New(`^((SSH|TMUX|TERM|XDG_SESSION|DBUS|VSCODE|ITERM|KITTY|KONSOLE|GNOME|WEZTERM|ALACRITTY|ZELLIJ|WT|JPY|GPG|SUDO)_\w+|` +
	`TMUX|STY|TTY|WINDOWID|(WAYLAND_)?DISPLAY|XAUTHORITY|XDG_(RUNTIME_DIR|SEAT|VTNR)|COLORTERM|LS_COLORS|PS1|SESSION_MANAGER|SECURITYSESSIONID|` +
	`INVOCATION_ID|JOURNAL_STREAM|SYSTEMD_EXEC_PID|WSL_INTEROP|KRB5CCNAME)$`)

// CanCount is false for a variable that tasks do not get, or that only describes the terminal.
func CanCount(name string) bool {
	return !ofSessionRE.MatchString(name) && len(loginenv.SelectPassed([]string{name})) > 0
}

// FunctionName returns the name of the function that a variable holds after `export -f` in bash, or "".
func FunctionName(variable string) string {
	name, isFunction := strings.CutPrefix(variable, "BASH_FUNC_")
	if !isFunction {
		return ""
	}
	return strings.TrimSuffix(name, "%%")
}

// NewDigest returns the entry of JobSpec.env by which a variable counts for reuse. Of a secret it only says that it is
// set, so a new one runs nothing again, and nobody can test a guess. A URL counts without its credentials.
func NewDigest(name, value string) *volleyv1.EnvVar {
	sum := sha256.Sum256([]byte(name + "=" + secretvar.WithoutSecrets(name, value)))
	return &volleyv1.EnvVar{Name: digestPrefix + name, Value: hex.EncodeToString(sum[:8])}
}

// IsDigest reports whether a name in JobSpec.env is one of NewDigest.
func IsDigest(name string) bool { return strings.HasPrefix(name, digestPrefix) }

// NameForUsers returns the variable that a digest stands for, and any other name as it is.
func NameForUsers(name string) string { return strings.TrimPrefix(name, digestPrefix) }

// ListCounted returns the names of the single variables of which a job has digests.
func ListCounted(spec *volleyv1.JobSpec) (names []string) {
	for _, v := range spec.GetEnv() {
		if IsDigest(v.GetName()) && NameForUsers(v.GetName()) != WholeShell {
			names = append(names, NameForUsers(v.GetName()))
		}
	}
	return names
}

// IsGivenTo reports whether a submitted job has variables of a shell: all, or only the settings.
func IsGivenTo(spec *volleyv1.JobSpec) bool {
	return slices.ContainsFunc(spec.GetSecrets(), func(s *volleyv1.Secret) bool { return s.GetName() == Secret })
}
