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
	// hookVariable has the folder that PrependPythonPath has added.
	hookVariable = "VOLLEY_PROXY_HOOK"
	pathVariable = "PYTHONPATH"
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

// PrependPythonPath adds a folder after Apply. Undo takes it out even if others have been added around it since.
func PrependPythonPath(env Env, folder string) {
	env.Set(hookVariable, folder)
	if own, _ := env.Lookup(pathVariable); own != "" {
		folder += ":" + own
	}
	env.Set(pathVariable, folder)
}

// markOf is a checksum of NAME=VALUE.
func markOf(variable string) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(variable))) }

// Undo returns a copy of a list of NAME=VALUE as it was before Apply. What the task has changed since then stays.
func Undo(environ []string) []string {
	list, isApplied := lookup(environ, listVariable)
	if !isApplied {
		return slices.Clone(environ)
	}
	hook, hasHook := lookup(environ, hookVariable)
	var own []string
	for _, variable := range environ {
		switch name, value, _ := strings.Cut(variable, "="); {
		case name == listVariable, name == hookVariable, strings.HasPrefix(name, formerPrefix):
		case name == pathVariable && hasHook:
			if rest := slices.DeleteFunc(strings.Split(value, ":"), func(folder string) bool { return folder == hook }); len(rest) > 0 {
				own = append(own, name+"="+strings.Join(rest, ":"))
			}
		case !strings.Contains(list, markOf(variable)):
			own = append(own, variable)
		default:
			if former, ok := lookup(environ, formerPrefix+name); ok {
				own = append(own, name+"="+former)
			}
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
