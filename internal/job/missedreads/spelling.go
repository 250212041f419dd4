// SPDX-License-Identifier: Apache-2.0

package missedreads

import (
	"path/filepath"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var (
	// plainPathRE matches the paths that need no quotes in a list of YAML, unless they match otherScalarRE too.
	plainPathRE   = lazyregexp.New(`^[\pL\pN_./][\pL\pN_./=+-]*$`)
	otherScalarRE = lazyregexp.New(`(?i)^(true|false|null|\.nan|\.inf|\.?\d[\da-fxo.+-]*)$`)
)

// inputName returns a path of the record as `inputs` names it: relative to the job file.
func inputName(spec *volleyv1.JobSpec, name string) string {
	abs := provenance.AbsolutePath(spec, name)
	if relative, err := filepath.Rel(spec.GetSubmitDir(), abs); err == nil {
		return relative
	}
	return abs
}

// listValues returns two values of a finding: the paths as the items of a list in YAML, and in Python.
func listValues(name string, paths ...string) []string {
	var inYAML, quoted []string
	for _, p := range paths {
		quoted = append(quoted, strconv.Quote(p))
		if !plainPathRE.MatchString(p) || otherScalarRE.MatchString(p) {
			p = strconv.Quote(p)
		}
		inYAML = append(inYAML, p)
	}
	return []string{name, strings.Join(inYAML, ", "), "quoted_" + name, strings.Join(quoted, ", ")}
}
