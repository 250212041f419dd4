// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"fmt"
	"strings"
)

// Limits of a parameter space. All are checked by NewSpace.
const (
	// MaxParams is the largest number of parameters of a sweep.
	MaxParams = 256
	// MaxPoints is the largest number of points of a space.
	MaxPoints = 1<<63 - 1
	// MaxCombinations bounds the combinations, rows or draws that are
	// enumerated because of `when` and `exclude`.
	MaxCombinations = 4_194_304
	// MaxExpression is the largest length of an expression in bytes.
	MaxExpression = 4096
	// MaxSequence is the largest number of points of SOBOL and LHS: float64
	// cannot tell more of them apart.
	MaxSequence = 1 << 53
)

// ValidName reports whether name may name a parameter: a letter or '_', then
// letters, digits and '_', all ASCII.
func ValidName(name string) bool {
	for i := range len(name) {
		c := name[i]
		if !isLetter(c) && (i == 0 || c < '0' || c > '9') {
			return false
		}
	}
	return name != ""
}

func isLetter(c byte) bool { return c == '_' || (c|0x20 >= 'a' && c|0x20 <= 'z') }

// ReservedName reports whether name is a built-in placeholder of templates.
func ReservedName(name string) bool {
	return name == "index" || name == "attempt" || name == "job"
}

// BuiltinName reports whether name is a built-in placeholder of any kind of job.
// Those that are no ReservedName give way to a parameter of their name.
func BuiltinName(name string) bool {
	return ReservedName(name) || name == "size" || name == "count" || name == "first" || name == "records"
}

const maxNameBytes = 128

func checkName(path, name string) error {
	switch {
	case name == "":
		return errAt(path, "", "a parameter has an empty name")
	case len(name) > maxNameBytes:
		return errAt(path, clipText(name), "a parameter name has %d bytes; at most %d", len(name), maxNameBytes)
	case !ValidName(name):
		return errAt(path, name, "not a parameter name: a letter or '_', then letters, digits and '_'")
	case ReservedName(name):
		return errAt(path, name, "this name is reserved (index, attempt, job); choose another")
	}
	return nil
}

// nameSet detects duplicate parameter names, ignoring case.
type nameSet map[string]string

// add adds a name, or returns the existing one. That may differ in case, but
// both would be the same VOLLEY_PARAM_<NAME>.
func (s nameSet) add(name string) (other string, ok bool) {
	upper := strings.ToUpper(name)
	if other, there := s[upper]; there {
		return other, false
	}
	s[upper] = name
	return "", true
}

func sameVariable(name, other string) string {
	return fmt.Sprintf("%q and %q differ only in case: tasks would find both as VOLLEY_PARAM_%s; rename one", clipText(other), clipText(name), clipText(strings.ToUpper(name)))
}
