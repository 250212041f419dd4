// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/stage"
)

func TestOnlyEqualFilesShareAProject(t *testing.T) {
	t.Parallel()
	var c projectCache
	projectOf := func(path, source, excludeDir string) *stage.Project {
		p, err := c.projectOf(&volleyv1.JobSpec{}, []*volleyv1.Input{{Path: path}}, []string{source}, excludeDir)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	if first := projectOf("a", "blob1", ""); first != projectOf("a", "blob1", "") {
		t.Error("jobs with equal files have different projects")
	}
	for _, other := range [][3]string{{"b", "blob1", ""}, {"a", "blob2", ""}, {"a", "blob1", "checkpoint"}} {
		if projectOf("a", "blob1", "") == projectOf(other[0], other[1], other[2]) {
			t.Errorf("%q gets the project of other files", other)
		}
	}
}
