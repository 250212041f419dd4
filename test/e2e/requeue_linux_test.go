// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/json"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestRequeue: tasks that end with 85, or by the file, go on from what they have stored
// and are charged nothing. One that has stored nothing new has failed.
func TestRequeue(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t)
	f.coordinator()
	f.worker("w1", "--cpus", "2")
	const count = `
  cd "$VOLLEY_CHECKPOINT_DIR"
  n=$(($(cat n 2>/dev/null || echo 0)+1)); echo $n > n
  [ $n -ge 4 ] || `
	code := f.submit("name: code\nrun: |" + count + "exit 85\ncheckpoint: {}\n")
	file := f.submit("name: file\nrun: |" + count + "touch \"$VOLLEY_REQUEUE\"\ncheckpoint: {}\n")
	idle := f.submit("name: idle\nrun: exit 85\ncheckpoint: {}\nretry: {attempts: 2}\n")
	plain := f.submit("name: plain\nrun: exit 85\n")
	for id, exit := range map[string]int32{code: 85, file: 0} {
		f.volley("wait", id) // which fails when the job has
		c := f.task(id)
		if n := len(c.GetAttempts()); n != 4 {
			t.Fatalf("job %s: %d attempts, want 4: %v", id, n, c)
		}
		for _, a := range c.GetAttempts()[:3] {
			if a.GetStatusReason() != "Requeued after a checkpoint" || a.GetExitCode() != exit {
				t.Errorf("job %s: attempt %v", id, a)
			}
		}
		if out := f.volley("show", id+":0"); strings.Count(out, "Requeued after a checkpoint") != 3 {
			t.Errorf("volley show does not say of three attempts that they were requeued:\n%s", out)
		}
	}
	for id, attempts := range map[string]int{idle: 2, plain: 1} {
		_, code := f.runs("c", volley, "wait", id)
		c := f.task(id)
		if n := len(c.GetAttempts()); code != 1 || n != attempts {
			t.Errorf("job %s: exit code %d of wait, want 1; %d attempts, want %d", id, code, n, attempts)
		}
		if why := c.GetAttempts()[0].GetReason(); strings.Contains(why, "no new checkpoint") != (id == idle) {
			t.Errorf("job %s: reason %q", id, why)
		}
	}
}

// task is what the coordinator says of the first task of a job.
func (f *field) task(id string) *volleyv1.Child {
	f.t.Helper()
	text := f.volley("show", id+":0", "-o", "json")
	var whole struct{ Child json.RawMessage }
	c := &volleyv1.Child{}
	err := json.Unmarshal([]byte(text), &whole)
	if err == nil {
		err = (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(whole.Child, c)
	}
	if err != nil {
		f.t.Fatalf("%v: %s", err, text)
	}
	return c
}
