// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/sharding"
)

func TestPipes(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, script string
		rows         []string
		wrong        string
		hasRead      bool
	}{
		{name: "it ends with its input", script: `exec cat`, rows: []string{`0 {"n":0}`, `1 {"n":1}`}, hasRead: true},
		{name: "it crashes on a record", script: `read -r record; exit 3`, hasRead: true},
		{name: "it never reads", script: `exit 3`},
		{name: "two rows for a record", script: `read -r record; printf '{}\n{}\n'`, wrong: ErrExtraLine.Error(), hasRead: true},
		{name: "text", script: `read -r record; echo cat`, wrong: "want a row, which is an object or null, at byte 1, not `cat`; print other things to standard error", hasRead: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s, f, dir := NewSession(), &fakeRecords{}, t.TempDir()
			p, err := OpenPipes(s, dir)
			if err != nil {
				t.Fatal(err)
			}
			args, variable := p.Command(Shell, []string{"-c", tt.script})
			cmd := exec.Command(Shell, args[1:]...)
			cmd.Env = append(os.Environ(), variable)
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			s.Begin(NewQueue(f, []sharding.Run{{Count: 2}}, 0, false))
			if tt.rows != nil {
				for !s.Status().Ended {
					<-s.Changed()
				}
				s.End()
			}
			_ = cmd.Wait() // some fail
			p.Close()
			st := s.Status()
			if st.HasAsked != tt.hasRead || (st.Wrong != nil || tt.wrong != "") && fmt.Sprint(st.Wrong) != tt.wrong {
				t.Errorf("status %+v", st)
			}
			if diff := cmp.Diff(tt.rows, f.flushed); diff != "" {
				t.Errorf("rows (-want +got):\n%s", diff)
			}
			if left, _ := os.ReadDir(dir); len(left) > 0 {
				t.Errorf("left: %v", left)
			}
		})
	}
}
