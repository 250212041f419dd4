// SPDX-License-Identifier: Apache-2.0

package outputpaths

import (
	"path"

	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/sharding"
)

// shellState is a guess at the directory and the variables that a script has where it is being read. Its texts have masked
// placeholders. A nil shellState knows nothing.
type shellState struct {
	workdir string
	getenv  func(string) string
	// dir is absolute, or relative to workdir.
	dir string
	// variables are those that the job sets; an empty one is not known.
	variables map[string]string
}

// enterSubshell returns the function that leaves it.
func (s *shellState) enterSubshell() (leave func()) {
	if s == nil {
		return func() {}
	}
	dir := s.dir
	return func() { s.dir = dir }
}

// changeDirectory takes "" for one that is not known, and then stays.
func (s *shellState) changeDirectory(name string) {
	if s != nil && name != "" {
		s.dir = s.resolve(name)
	}
}

// resolve returns a name that is absolute, or relative to workdir.
func (s *shellState) resolve(name string) string {
	if s == nil || s.dir == "" || path.IsAbs(name) {
		return name
	}
	return s.dir + "/" + name
}

func (s *shellState) setVariable(name, value string) {
	if s != nil {
		s.variables[name] = value
	}
}

// expand returns "" unless it knows the value. It takes ${NAME:-default} and the like for $NAME.
func (s *shellState) expand(p *syntax.ParamExp) string {
	if s == nil || p.Param == nil {
		return ""
	}
	if value, isSet := s.variables[p.Param.Value]; isSet {
		return value
	}
	if p.Param.Value != "PWD" {
		return sharding.EscapeTemplate(s.getenv(p.Param.Value))
	}
	if path.IsAbs(s.dir) {
		return s.dir
	}
	return path.Join(sharding.EscapeTemplate(s.workdir), s.dir)
}
