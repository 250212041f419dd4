// SPDX-License-Identifier: Apache-2.0

package proxyenv

import (
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"slices"
	"strings"
)

const (
	// listVariable has a mark for each variable that Apply has set.
	listVariable = "VOLLEY_PROXY_SET"
	// formerPrefix precedes the name of a variable that had a value before.
	formerPrefix = "VOLLEY_PROXY_FORMER_"
)

// Env is the environment of a task that is about to start.
type Env interface {
	Lookup(name string) (value string, ok bool)
	Set(name, value string)
}

// Apply sets variables, and notes in env what they replace.
func Apply(env Env, values map[string]string) {
	var marks []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if former, ok := env.Lookup(name); ok {
			env.Set(formerPrefix+name, former)
		}
		env.Set(name, values[name])
		marks = append(marks, markOf(name+"="+values[name]))
	}
	env.Set(listVariable, strings.Join(marks, " "))
}

// markOf is a checksum of NAME=VALUE.
func markOf(variable string) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(variable))) }

// Undo returns a copy of a list of NAME=VALUE as it was before Apply. What the task has changed since then stays.
func Undo(environ []string) []string {
	list, isApplied := lookup(environ, listVariable)
	if !isApplied {
		return slices.Clone(environ)
	}
	var own []string
	for _, variable := range environ {
		name, _, _ := strings.Cut(variable, "=")
		if name == listVariable || strings.HasPrefix(name, formerPrefix) {
			continue
		}
		if !strings.Contains(list, markOf(variable)) {
			own = append(own, variable)
		} else if former, ok := lookup(environ, formerPrefix+name); ok {
			own = append(own, name+"="+former)
		}
	}
	return own
}

func lookup(environ []string, name string) (value string, ok bool) {
	prefix := name + "="
	for _, variable := range environ {
		if value, ok := strings.CutPrefix(variable, prefix); ok {
			return value, true
		}
	}
	return "", false
}

// UndoInProcess is Undo for this process. It returns the environment that it has replaced; nil: there was nothing to undo.
func UndoInProcess() (proxied []string) {
	if os.Getenv(listVariable) == "" {
		return nil
	}
	proxied = os.Environ()
	os.Clearenv()
	for _, variable := range Undo(proxied) {
		name, value, _ := strings.Cut(variable, "=")
		_ = os.Setenv(name, value) // fails only for a variable without a name
	}
	return proxied
}
