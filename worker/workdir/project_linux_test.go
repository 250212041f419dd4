// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"os"
	"path/filepath"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/stage"
)

// TestTreeStaysWithItsUser: what a task may leave in a tree, such as compiled modules, reaches only its user's jobs.
func TestTreeStaysWithItsUser(t *testing.T) {
	t.Parallel()
	source := filepath.Join(t.TempDir(), "source")
	must(t, os.WriteFile(source, nil, 0o600))
	projectWith := func(dirMode uint32) *stage.Project {
		p, err := stage.NewProject([]*volleyv1.Input{{Path: "d", Directory: true, Mode: dirMode}, {Path: "d/m.py"}}, []string{"", source}, "")
		must(t, err)
		return p
	}
	for name, tt := range map[string]struct {
		first, second *string
		project       *stage.Project
		size          uint64
		isKept        bool
	}{
		"the same user":         {new("ada"), new("ada"), projectWith(0o755), 1, true},
		"an array of that user": {new("ada"), new("ada"), projectWith(0o755), 5000, true},
		"no certificates":       {new(""), new(""), projectWith(0o755), 1, true},
		"another user":          {new("ada"), new("bob"), projectWith(0o755), 1, false},
		"an older coordinator":  {nil, nil, projectWith(0o755), 1, false},
		"no update is possible": {new("ada"), new("ada"), projectWith(0o700), 1, false},
		"no files":              {new("ada"), new("ada"), nil, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := t.TempDir()
			watcher := &stage.Watcher{}
			defer watcher.Close()
			s := NewSlot(root, 0, watcher, func() bool { return true })
			begin := func(job string, size uint64, user *string, p *stage.Project) string {
				s.SwitchUser(user)
				s.SwitchJob(p, size == 1)
				dir, err := s.Make(job, size, 0, 1)
				must(t, err)
				must(t, s.PutProject(dir, p))
				return dir
			}
			first := projectWith(0o755)
			dir := begin("1", 1, tt.first, first)
			must(t, os.Mkdir(dir+"/__pycache__", 0o755))
			must(t, s.Release(dir, first, false))

			dir = begin("2", tt.size, tt.second, tt.project)
			if _, err := os.Stat(dir + "/__pycache__"); (err == nil) != tt.isKept {
				t.Errorf("the compiled modules of the first job: %v", err)
			}
			if _, err := os.Stat(dir + "/d/m.py"); (err == nil) == tt.project.Empty() {
				t.Errorf("the file of the project: %v", err)
			}
			must(t, s.Release(dir, tt.project, false))
			s.Close()
			if left, err := os.ReadDir(root); err != nil || len(left) > 0 {
				t.Errorf("left behind: %v, %v", left, err)
			}
		})
	}
}
