// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// PackageSettingsSecret names the secret with the submitter's settings for package indexes. Tasks do not get it.
	PackageSettingsSecret = "VOLLEY_PACKAGE_SETTINGS"
	// PackageSettingsDir has those files of a recipe that only these settings name.
	PackageSettingsDir = "settings/"
)

// EnvironmentFiles returns all blobs of an environment, which may be nil.
func EnvironmentFiles(e *volleyv1.Environment) []*volleyv1.EnvironmentFile {
	return slices.Concat(e.GetRecipe().GetFiles(), e.GetSources(), e.GetTools())
}

// FilesBesideInputs returns the blobs of a job's environment and of its source record.
func FilesBesideInputs(spec *volleyv1.JobSpec) []*volleyv1.EnvironmentFile {
	record := spec.GetSourceRecord()
	return slices.Concat(EnvironmentFiles(spec.GetEnvironment()), EnvironmentFiles(record.GetEnvironment()), record.GetFiles())
}

// EnvironmentIdentity covers what the files of an environment ask for, but not where packages are fetched from.
func EnvironmentIdentity(e *volleyv1.Environment) ID {
	recipe, lists := e.GetRecipe(), e.GetRecipe().GetPackages()
	var python, files []string
	if !recipe.GetAnyPython() {
		python = []string{recipe.GetPython()}
	}
	for _, f := range slices.Concat(recipe.GetFiles(), e.GetSources()) {
		if !strings.HasPrefix(f.GetPath(), PackageSettingsDir) {
			files = append(files, f.GetPath(), string(f.GetDigest()))
		}
	}
	var b []byte
	for _, list := range [][]string{python, lists.GetRequirements(), lists.GetConstraints(), lists.GetConda(), recipe.GetCondaChannels(), recipe.GetUvArgs(), files} {
		b = binary.AppendUvarint(b, uint64(len(list)))
		for _, text := range list {
			b = appendField(b, text)
		}
	}
	return truncateToID(sha256.Sum256(b))
}
