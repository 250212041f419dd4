// SPDX-License-Identifier: Apache-2.0

package taskshell

import (
	"archive/tar"
	"bytes"
	"io"
	"os/exec"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/visit"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestHostsOfSSH(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]string{"gpu1": "-4 -- gpu1 ", "a@b@gpu1:22": "-p 22 -- a@b@gpu1 ", "a@[::1]:22": "-p 22 -- a@::1 ", "::1": "-4 -- ::1 "} {
		r := Route{Login: &volleyv1.NodeLogin{SshHost: host, SshOptions: []string{"-4"}}}
		if got := strings.Join(r.commandLine(visit.Request{}, true), " "); !strings.Contains(got, want) {
			t.Errorf("%s: %s", host, got)
		}
	}
}

func TestAnotherAccountIsRefused(t *testing.T) {
	t.Parallel()
	var stderr bytes.Buffer
	r := Route{Login: &volleyv1.NodeLogin{Uid: 1<<32 - 2, Program: "/bin/echo"}, Stderr: &stderr}
	if err := r.Stream(t.Context(), visit.Request{}, nil, nil); err == nil || !strings.Contains(stderr.String(), "not yours") {
		t.Errorf("%v: %s", err, &stderr)
	}
}

func TestBadArchivesAreRefused(t *testing.T) {
	t.Parallel()
	r := FileReader{OnFile: func(*volleyv1.Child, *volleyv1.OutputFile, io.Reader) error { return nil }}
	for _, h := range []tar.Header{{Name: "0/../x"}, {Name: "0//x"}, {Name: "1/x"}, {Name: "x"}, {Name: "0/cut", Size: 9}} {
		var archive bytes.Buffer
		if err := tar.NewWriter(&archive).WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
		if err := r.readArchive(&archive, &volleyv1.JobDetail{}); err == nil {
			t.Errorf("%s is accepted", h.Name)
		}
	}
}

func TestLineByHand(t *testing.T) {
	t.Parallel()
	for _, spec := range []*volleyv1.JobSpec{
		{Command: []string{"echo", "{index}", "{text}", "{rate}"}},
		{Run: `echo $N {text} $VOLLEY_PARAM_RATE`, Env: []*volleyv1.EnvVar{{Name: "N", Value: "{index}"}}},
	} {
		line := LineByHand(&volleyv1.JobDetail{Spec: spec, Child: &volleyv1.Child{Index: 3, Params: `{"text":"it's $HOME","rate":0.5}`}})
		if out, err := exec.Command("sh", "-c", line).CombinedOutput(); err != nil || string(out) != "3 it's $HOME 0.5\n" {
			t.Errorf("%s: %s, %v", line, out, err)
		}
	}
}
