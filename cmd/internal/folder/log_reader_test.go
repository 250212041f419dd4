// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// runFirstJob runs a script as job 1 of a folder, with up to three attempts. The folder has no worker afterwards.
func runFirstJob(t *testing.T, o *Opener, script string) {
	t.Helper()
	s := mustOpen(t, o, withWorker)
	submitted, err := s.Submit(t.Context(), client.Submission{Spec: &volleyv1.JobSpec{
		Name: "first", Command: []string{"sh", "-c", script}, SubmitDir: t.TempDir(), Retry: &volleyv1.Retry{Attempts: 3},
	}})
	if err != nil {
		t.Fatal(err)
	}
	awaitSuccess(t, s, submitted.GetJobId())
	_ = s.Close()
}

// followFirstJob returns what `volley run --logs` would still print of job 1.
func followFirstJob(t *testing.T, s *Session, after ...*volleyv1.LogPosition) (string, error) {
	t.Helper()
	var out strings.Builder
	for m, err := range s.FollowTaskLogs(t.Context(), client.Ref{ID: "1"}, nil, &volleyv1.ReadLogsRequest{JobId: "1", Follow: true, After: after}) {
		if err != nil {
			return out.String(), err
		}
		out.Write(m.GetData())
	}
	return out.String(), nil
}

func TestFilesContinueWhereTheWorkerHasStopped(t *testing.T) {
	t.Parallel()
	o := newOpener(t)
	runFirstJob(t, o, `echo "attempt $VOLLEY_ATTEMPT"; test "$VOLLEY_ATTEMPT" = 3`)
	s := mustOpen(t, o, Needs{})
	for attempt, want := range map[uint32]string{
		1: "mpt 1\nattempt 2\nattempt 3\n",
		2: "mpt 2\nattempt 3\n",
		3: "mpt 3\n",
	} {
		got, err := followFirstJob(t, s, &volleyv1.LogPosition{Stream: volleyv1.LogStream_LOG_STREAM_STDOUT, Attempt: attempt, Bytes: 4})
		if err != nil || got != want {
			t.Errorf("after 4 bytes of attempt %d: got %q and %v, want %q", attempt, got, err, want)
		}
	}
}

func TestFilesOfAnotherFolderAreNotRead(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		// putInPlace makes the link lead to the other folder.
		putInPlace func(link, own, other string) error
		// want is empty if the read must fail.
		want string
	}{
		"the link is switched": {want: "own\n", putInPlace: func(link, _, other string) error {
			return errors.Join(os.Remove(link), os.Symlink(other, link))
		}},
		"the folder is replaced": {putInPlace: func(_, own, other string) error {
			return errors.Join(os.Rename(own, own+"-moved"), os.Rename(other, own))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			own := newOpener(t)
			other := newOpener(t)
			runFirstJob(t, own, "echo own")
			runFirstJob(t, other, "echo other")
			linked := newOpener(t)
			linked.Dir = filepath.Join(t.TempDir(), "current")
			if err := os.Symlink(own.Dir, linked.Dir); err != nil {
				t.Fatal(err)
			}
			s := mustOpen(t, linked, Needs{})
			if err := tt.putInPlace(linked.Dir, own.Dir, other.Dir); err != nil {
				t.Fatal(err)
			}
			if got, err := followFirstJob(t, s); got != tt.want || (err != nil) != (tt.want == "") {
				t.Errorf("got %q and %v, want %q", got, err, tt.want)
			}
		})
	}
}
