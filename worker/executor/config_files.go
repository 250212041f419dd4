// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"fmt"
	"path/filepath"

	"github.com/volley-batch/volley/internal/job/configfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/stage"
)

// setConfigValues gives a task a project in which the files of Sweep.config_files have the values of its point. So to the
// slot, to checkpoints and to `volley shell` they are inputs like any other.
func setConfigValues(s *Slot, c *execution) error {
	for _, config := range sharding.SweepOf(c.task.Spec).GetConfigFiles() {
		project, err := withPointValues(s.projectOf(c), filepath.Join(s.prep.startSubdir, config.GetPath()), config, c.parameters)
		if err != nil {
			return fmt.Errorf("sweep.config: %s: %w", config.GetPath(), err)
		}
		c.project = project
	}
	return nil
}

func withPointValues(project *stage.Project, path string, config *volleyv1.ConfigFile, point sharding.Point) (*stage.Project, error) {
	return project.WithEdit(path, func(original []byte) ([]byte, error) {
		file, err := configfile.Parse(path, original)
		if err != nil {
			return nil, err
		}
		return file.Set(configfile.SettingsOf(config, point))
	})
}
