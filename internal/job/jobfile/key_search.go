// SPDX-License-Identifier: Apache-2.0

package jobfile

import "strings"

// Key is a key of the job file that --set can give a value.
type Key struct {
	// Path is such as "sweep.sampler".
	Path string
	// IsSwitch says that it is only true or false.
	IsSwitch bool
}

// FindKeys returns the key whose path is name, or else those whose path ends in it. Case and separators do not count, so
// "--max-failures" finds maxFailures, and "retry-attempts" and "attempts" find retry.attempts.
func FindKeys(name string) (nested []Key) {
	separators := strings.NewReplacer("-", "", "_", "", ".", "")
	isName := func(key string) bool { return strings.EqualFold(separators.Replace(key), separators.Replace(name)) }
	for _, s := range sections() {
		if strings.Contains(s.path, "[]") || strings.Contains(s.path, "NAME") {
			continue // these have no fixed path
		}
		for _, r := range s.rows {
			key := Key{Path: strings.TrimPrefix(s.path+"."+r.key, "."), IsSwitch: r.typ == "true | false"}
			if isName(key.Path) {
				return []Key{key}
			}
			if isName(r.key) {
				nested = append(nested, key)
			}
		}
	}
	return nested
}
