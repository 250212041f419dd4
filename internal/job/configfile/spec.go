// SPDX-License-Identifier: Apache-2.0

package configfile

import (
	"errors"
	"fmt"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// MaxFiles is how many files a sweep may have.
const MaxFiles = 16

// SettingsOf returns what a point sets in a file. The key of a parameter that the point lacks keeps its value.
func SettingsOf(config *volleyv1.ConfigFile, point sharding.Point) (settings []Setting) {
	for name, value := range point.AllWritten() {
		if slices.Contains(config.GetParams(), name) {
			settings = append(settings, Setting{name, value})
		}
	}
	return settings
}

// CheckJob says why the Sweep.config_files of a job cannot work.
func CheckJob(spec *volleyv1.JobSpec) error {
	configs := spec.GetSpace().GetSweep().GetConfigFiles()
	if len(configs) > MaxFiles {
		return fmt.Errorf("sweep.config_files has %d files; the maximum is %d", len(configs), MaxFiles)
	}
	for _, config := range configs {
		if spec.GetWorkdir() != "" {
			return errors.New("sweep.config_files cannot be used with workdir, where tasks have no copy of their own")
		}
		if formatOf(config.GetPath()) == 0 {
			return fmt.Errorf("sweep.config_files: %.200q: %w", config.GetPath(), errUnknownEnding)
		}
	}
	return nil
}
