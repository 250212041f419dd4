// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"maps"
	"slices"
	"strings"
)

// environment has variables by their names.
type environment map[string]string

// newEnvironment reads NAME=VALUE. Later ones win.
func newEnvironment(variables []string) environment {
	env := make(environment, len(variables))
	for _, variable := range variables {
		if name, value, ok := strings.Cut(variable, "="); ok {
			env[name] = value
		}
	}
	return env
}

// list returns NAME=VALUE, sorted.
func (e environment) list() []string {
	variables := make([]string, 0, len(e))
	for _, name := range slices.Sorted(maps.Keys(e)) {
		variables = append(variables, name+"="+e[name])
	}
	return variables
}

func (e environment) lookUp(name string) (string, bool) {
	value, ok := e[name]
	return value, ok
}

// take removes a variable and returns its value.
func (e environment) take(name string) string {
	value := e[name]
	delete(e, name)
	return value
}

// set gives a value to several names, or removes them if it is empty.
func (e environment) set(value string, names ...string) {
	for _, name := range names {
		if value == "" {
			delete(e, name)
		} else {
			e[name] = value
		}
	}
}

// setDefault is set for those of the names that have no value yet.
func (e environment) setDefault(value string, names ...string) {
	for _, name := range names {
		if _, isSet := e[name]; !isSet {
			e.set(value, name)
		}
	}
}

func (e environment) prependToPath(dir string) {
	e["PATH"] = strings.TrimSuffix(dir+":"+e["PATH"], ":")
}

func hasAnyPrefix(name string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}
