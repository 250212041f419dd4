// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var indexVariables = strings.NewReplacer("${VOLLEY_INDEX}", "{index}", "$VOLLEY_INDEX", "{index}")

// ownPathTemplates returns the words of a job that may be paths, and differ for each of its tasks: those with {index},
// or with all parameters that vary. A bare value is none, since a program may number its folders by itself.
func ownPathTemplates(spec *volleyv1.JobSpec) (templates []*sharding.Template) {
	sweep := sharding.SweepOf(spec)
	varying := slices.Clone(sweep.GetTable().GetColumns())
	for _, p := range sweep.GetParams() {
		if len(p.GetChoices().GetValues()) != 1 {
			varying = append(varying, p.GetName())
		}
	}
	endsWord := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`"';&|<>()`, r) }
	for text := range sharding.Templates(spec) {
		for word := range strings.FieldsFuncSeq(indexVariables.Replace(*text), endsWord) {
			if option, value, ok := strings.Cut(word, "="); ok && !strings.ContainsAny(option, "/{") {
				word = value
			}
			found := sharding.Placeholders(word)
			if len(found) == 0 || found[0].To-found[0].From == len(word) {
				continue
			}
			template, err := sharding.ParseTemplate(word)
			if err != nil {
				continue
			}
			names := template.Names()
			hasIndex := slices.Contains(names, "index") && spec.GetMultiNode() == nil // else it is the rank
			if hasIndex || len(varying) > 0 && !slices.ContainsFunc(varying, func(name string) bool { return !slices.Contains(names, name) }) {
				templates = append(templates, template)
			}
		}
	}
	return templates
}

// ownPaths fills in ownPathTemplates for one process.
func ownPaths(c *execution) (paths []string) {
	for _, template := range ownPathTemplates(c.task.Spec) {
		text, err := template.AppendPoint(nil, c.parameters, func(dst []byte, name string) ([]byte, bool) {
			switch name {
			case "index":
				return strconv.AppendUint(dst, c.task.IndexAt(c.index), 10), true
			case "attempt":
				return strconv.AppendUint(dst, uint64(c.task.Attempt), 10), true
			}
			return append(dst, c.task.JobID...), name == "job"
		})
		if name := path.Clean(string(text)); err == nil && !slices.Contains(paths, name) {
			paths = append(paths, name)
		}
	}
	return paths
}

// isAtNamedPath reports whether a file below dir is at one of ownPaths, or below it. The program may have put folders
// before a relative path, and an extension after it.
func isAtNamedPath(dir, file, named string) bool {
	file, named = "/"+file, "/"+strings.TrimPrefix(named, dir+"/")
	return strings.Contains(file+"/", named+"/") || strings.HasSuffix(file, named+path.Ext(file))
}
