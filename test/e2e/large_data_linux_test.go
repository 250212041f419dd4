// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/sys/dirsize"
	"github.com/volley-batch/volley/internal/testing/hoststest"
)

const modelBytes = 66 << 20

func randomText(size int) string {
	content := make([]byte, size)
	_, _ = rand.Read(content)
	return string(content)
}

func TestModelIsSentOnce(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	host := lab.AddHost("gpu1")
	u := newHostsUser(t, "ssh", lab.Env)
	u.addr = ""
	u.write("model.bin", randomText(modelBytes-4)+"last")
	run := func(text string) (sentBytes int64) {
		before := host.BytesReceived()
		u.wantOutput("last"+text, "run", u.write("job.yaml", "run: tail -c 4 model.bin; echo "+text), "--logs", "--on", "ssh:gpu1"+u.workerFlags)
		return host.BytesReceived() - before
	}
	run("first")
	if sent := run("edited"); sent > 1e6 {
		t.Errorf("%d bytes were sent after an edit", sent)
	}
	if kept := dirsize.Bytes(t.Context(), filepath.Join(u.dir, ".volley/coordinator/blobs")); kept > 1e6 {
		t.Errorf("the folder's coordinator has a copy of %d bytes", kept)
	}
	u.wantOutput("done before", "run", "job.yaml")

	before := host.BytesReceived()
	u.mustRun("submit", u.write("job.yaml", "name: away\nrun: tail -c 4 model.bin"), "--on", "ssh:gpu1"+detachedFlags)
	u.mustRun("wait", "away")
	u.wantOutput("last", "logs", "away")
	if sent := host.BytesReceived() - before; sent > 1e6 {
		t.Errorf("%d bytes were sent to a coordinator on the host that has the model", sent)
	}
}

func TestDeadLinkFailsAloneOnAHost(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	lab.AddHost("gpu1")
	u := newHostsUser(t, "ssh", lab.Env)
	u.addr = ""
	u.write("a.jpg", "cat\n")
	u.write("c.jpg", "dog\n")
	if err := os.Symlink("gone", filepath.Join(u.dir, "b.jpg")); err != nil {
		t.Fatal(err)
	}
	job := u.write("job.yaml", "name: pets\nmap: {over: '*.jpg', onError: skip}\nrun: cat {path}")
	u.wantOutput("dog", "run", job, "--logs", "--on", "ssh:gpu1"+u.workerFlags)
	u.wantOutput("could not be read when the job was submitted", "results", "pets", "--failed")
}

func TestHostGetsTheFilesOfItsRecords(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	host := lab.AddHost("gpu1")
	u := newHostsUser(t, "ssh", lab.Env)
	u.addr = ""
	u.write("large.jpg", randomText(4<<20)+"cat")
	u.write("small.jpg", "dog")
	job := u.write("job.yaml", "map: {over: index.csv, files: image}\nrun: tail -c 3 {image}")
	u.write("index.csv", "image\nlarge.jpg\n")
	u.wantOutput("cat", "run", job, "--logs", "--on", "ssh:gpu1"+u.workerFlags)
	u.write("index.csv", "image\nlarge.jpg\nsmall.jpg\n")
	before := host.BytesReceived()
	u.wantOutput("dog", "run", job, "--logs", "--on", "ssh:gpu1"+u.workerFlags)
	if sent := host.BytesReceived() - before; sent > 1e6 {
		t.Errorf("%d bytes were sent for one small photo", sent)
	}
}

func TestClusterSendsDataThroughItsStore(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	lab.AddHost("gpu1")
	u := newHostsUser(t, "ssh", lab.Env)
	u.args = append(u.args, "--store", t.TempDir())
	u.startCoordinator()
	u.client(t.Context())
	u.mustRun(strings.Fields("pool create lab ssh gpu1" + u.workerFlags)...)
	if err := os.Truncate(u.write("model.bin", "model "), modelBytes); err != nil {
		t.Fatal(err)
	}
	for n, name := range []string{"cat", "dog"} { // without a node to ask, and with one
		u.write(fmt.Sprint(n, ".jpg"), name+"\n")
		u.wantOutput("model "+name, "run", u.write("job.yaml", "map: {over: '*.jpg'}\nrun: head -c 6 model.bin; cat {path}"), "--logs")
	}
	if _, errs, code := u.run(nil, "run", "job.yaml", "--fresh", "--set", "sendData=false"); code == 0 || !strings.Contains(errs, "cannot be read on 1 of 1 nodes") {
		t.Errorf("with sendData: false: exit %d: %s", code, errs)
	}
}
