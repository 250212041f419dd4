// SPDX-License-Identifier: Apache-2.0

package envbuild

import (
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/pyenv"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	missingModuleRE = lazyregexp.New(`No module named '(\w+)`)
	unavailableRE   = lazyregexp.New(`No solution found|No matching distribution`)
	packageNameRE   = lazyregexp.New(`^[\w.-]+`)
	indexOptionRE   = lazyregexp.New(`^(-[if]|--(\S*index|find-links|trusted-host|pre))`)
	torchBuildRE    = lazyregexp.New(`^(torch(?:vision|audio)?) *== *[\d.]+\+(cpu|cu\d+)\b`)
)

// buildRequirements returns the lines that install the module which a failed setup.py has missed; nil: the list lacks it.
func buildRequirements(requirements []string, failure error) []string {
	m := missingModuleRE.FindStringSubmatch(failure.Error())
	i := slices.IndexFunc(requirements, func(line string) bool { return m != nil && strings.EqualFold(packageNameRE.FindString(line), m[1]) })
	if i < 0 {
		return nil
	}
	return append(slices.DeleteFunc(slices.Clone(requirements), func(line string) bool { return !indexOptionRE.MatchString(line) }), requirements[i], "setuptools", "wheel")
}

// namesIndex reports whether the user has said where packages come from.
func namesIndex(requirements []string, settings pyenv.Settings) bool {
	return settings["PIP_INDEX_URL"]+settings["PIP_EXTRA_INDEX_URL"]+settings["PIP_FIND_LINKS"] != "" || settings.IsOn("PIP_NO_INDEX") ||
		slices.ContainsFunc(requirements, indexOptionRE.MatchString)
}

// withTorchLinks adds the pages of PyTorch's builds such as +cu126, which PyPI does not have. pip does not record the index
// that they came from. A user who names any index gets no other.
func withTorchLinks(requirements []string, settings pyenv.Settings) []string {
	if namesIndex(requirements, settings) {
		return requirements
	}
	var links []string
	for _, line := range requirements {
		if m := torchBuildRE.FindStringSubmatch(line); m != nil {
			links = append(links, "--find-links https://download.pytorch.org/whl/"+m[2]+"/"+m[1]+"/")
		}
	}
	return append(links, requirements...)
}
