// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml/ast"
)

// yamlCUDA is the version of CUDA that the fake driver supports, counted like Device.CUDA.
type yamlCUDA struct{ v int }

// UnmarshalYAML reads 12.4.
func (x *yamlCUDA) UnmarshalYAML(n ast.Node) error {
	s, tok, err := scalarText(n)
	if err != nil {
		return err
	}
	before, after, _ := strings.Cut(s, ".")
	major, majorErr := strconv.ParseUint(before, 10, 6)
	minor, minorErr := strconv.ParseUint(after, 10, 6)
	if cmp.Or(majorErr, minorErr) != nil || major == 0 {
		return errorAt(tok, "%q is not a version of CUDA such as 12.4", s)
	}
	x.v = int(1000*major + 10*minor)
	return nil
}

func (x *yamlCUDA) versionOrDefault() int { return cmp.Or(x.v, 12080) }

// yamlCapability is the compute capability of a fake GPU, counted like Device.Capability.
type yamlCapability struct{ v int }

// UnmarshalYAML reads 7.5.
func (x *yamlCapability) UnmarshalYAML(n ast.Node) error {
	s, tok, err := scalarText(n)
	if err != nil {
		return err
	}
	before, after, _ := strings.Cut(s, ".")
	major, majorErr := strconv.ParseUint(before, 10, 6)
	minor, minorErr := strconv.ParseUint(after, 10, 6)
	if cmp.Or(majorErr, minorErr) != nil || major == 0 || minor > 9 {
		return errorAt(tok, "%q is not a compute capability such as 7.5", s)
	}
	x.v = int(10*major + minor)
	return nil
}
