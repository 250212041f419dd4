// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Where root is asked to put a copy of a program that others can replace. That for a host is not the usual place,
// because --binary sends a file that exists on the coordinator's machine to the host's cache again.
const (
	copyForRoot = "/usr/local/bin/volley"
	copyForHost = "/opt/volley-host/volley"
)

var (
	// plainPathRE matches a path that needs no quotes in a shell or a profile.
	plainPathRE = lazyregexp.New(`^[\w/.+-]+$`)
	// sentProgramRE matches the copy that a pool has sent to a host. Its path changes with each version.
	sentProgramRE = lazyregexp.New(`/volley/bin/[0-9a-f]{24}/volley$`)
)

// describeAppArmorRemedy returns the commands that give program a profile. The kernel attaches one by the path of the
// executed file, after symbolic links, so a profile for a path that a user can write would serve any program.
func describeAppArmorRemedy(program string, isProtected bool) string {
	isPlain := plainPathRE.MatchString(program)
	isSent := sentProgramRE.MatchString(program)
	if isProtected && isPlain && !isSent {
		return "run `" + profileCommand(program) + "`"
	}
	if !isPlain {
		program = "'" + strings.ReplaceAll(program, "'", `'\''`) + "'"
	}
	target := copyForRoot
	use := "start that copy"
	if isSent {
		target = copyForHost
		use = "give the pool `--binary " + target + "`"
	}
	return fmt.Sprintf("a profile needs a copy that root owns, so run `sudo install -D %s %s && %s` and %s", program, target, profileCommand(target), use)
}

// profileCommand loads what packaging/apparmor/volley says, for one path.
func profileCommand(program string) string {
	name := strings.ReplaceAll(program[1:], "/", ".")
	return fmt.Sprintf("echo 'abi <abi/4.0>, profile %[1]s %[2]s flags=(unconfined) { userns, }' | sudo tee %[3]s && sudo apparmor_parser -r %[3]s",
		name, program, "/etc/apparmor.d/"+name)
}

// isOnlyRoots reports whether nobody but root can replace the file at an absolute path.
func isOnlyRoots(path string) bool {
	for ; ; path = filepath.Dir(path) {
		info, err := os.Stat(path)
		if err != nil || info.Sys().(*syscall.Stat_t).Uid != 0 || info.Mode()&0o022 != 0 {
			return false
		}
		if path == filepath.Dir(path) {
			return true
		}
	}
}
