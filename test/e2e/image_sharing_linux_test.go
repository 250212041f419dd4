// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"crypto/rand"
	"crypto/sha256"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/image/imagetest"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var sharedImageMB = flag.Int("image-mb", 12, "the size of the image in TestImageIsPulledOnce and TestImageSurvivesKilledWorkers")

// imageCluster is four workers, and a registry with an image whose top layer comes when resume is closed.
type imageCluster struct {
	*cluster
	api      *client.Client
	registry *imagetest.Registry
	image    string
	layers   []imagetest.Layer
	resume   chan struct{}
}

var imageWorkers = []string{"w1", "w2", "w3", "w4"}

func newImageCluster(t *testing.T) *imageCluster {
	c := &imageCluster{cluster: newCluster(t), registry: imagetest.NewRegistry(t), resume: make(chan struct{})}
	var files []imagetest.Entry
	var sums strings.Builder
	for i := range 10 * *sharedImageMB {
		data := make([]byte, 100_000)
		rand.Read(data)
		files = append(files, imagetest.File(fmt.Sprint("data/", i), string(data)))
		fmt.Fprintf(&sums, "%x  /data/%d\n", sha256.Sum256(data), i)
	}
	c.layers = []imagetest.Layer{imagetest.Programs(t, "sha256sum"), imagetest.Tar(files...), imagetest.Tar(imagetest.File("sums", sums.String()))}
	c.image = c.registry.Push("app:1", imagetest.Image{Layers: c.layers})
	c.registry.SetFault(imagetest.Stall(100, c.resume).For(c.layers[2].Digest()))
	c.startCoordinator()
	c.api = c.client(t.Context())
	for _, name := range imageWorkers {
		c.startWorker(name, "--cpus", "1")
	}
	waittest.Until(t, "four workers", func() bool { return len(c.list().GetNodes()) == len(imageWorkers) })
	nodes, err := c.api.Nodes(t.Context())
	must(t, err)
	if refusal := nodes[0].GetImages().GetRefusal(); refusal != "" {
		t.Skip("this machine cannot run images: " + refusal)
	}
	return c
}

func (c *imageCluster) list() *volleyv1.ListImagesResponse {
	all, err := c.api.Images(c.t.Context())
	must(c.t, err)
	return all
}

// nodesIn returns the names of the nodes on which the image has a state.
func (c *imageCluster) nodesIn(state volleyv1.NodeImageState) (names []string) {
	for _, n := range c.list().GetNodes() {
		if images := n.GetImages().GetImages(); len(images) > 0 && images[0].GetState() == state {
			names = append(names, n.GetNodeName())
		}
	}
	return names
}

// awaitPuller returns the node that pulls while so many others wait.
func (c *imageCluster) awaitPuller(others int) string {
	var pullers []string
	waittest.Until(c.t, "one puller", func() bool {
		pullers = c.nodesIn(volleyv1.NodeImageState_NODE_IMAGE_STATE_PULLING)
		return len(pullers) == 1 && len(c.nodesIn(volleyv1.NodeImageState_NODE_IMAGE_STATE_WAITING)) == others
	})
	return pullers[0]
}

// unfinished returns the files of images that a worker is unpacking.
func (c *imageCluster) unfinished(worker string) []string {
	files, err := filepath.Glob(filepath.Join(c.dir, worker, "images", atomicfile.Prefix+"*", "rootfs", "data", "*"))
	must(c.t, err)
	return files
}

// runJob starts a job whose tasks check every file of the image.
func (c *imageCluster) runJob(kind string) *process {
	c.write("job.yaml", fmt.Sprintf("image: %s\ncommand: [sha256sum, --quiet, -c, /sums]\nresources: {cpu: 1}\n%s\n", c.image, kind))
	run := c.start("run", filepath.Join(c.dir, "job.yaml"))
	c.t.Cleanup(run.kill)
	return run
}

func (c *imageCluster) wantSuccess(run *process) {
	c.t.Helper()
	if <-run.done; run.cmd.ProcessState.ExitCode() != 0 {
		c.t.Fatalf("volley run:\n%s", run.log)
	}
}

func (c *imageCluster) wantOutput(want string, args ...string) {
	c.t.Helper()
	if out, errs, _ := c.run(nil, args...); !strings.Contains(strings.Join(strings.Fields(out+errs), " "), want) {
		c.t.Errorf("volley %s:\n%s%swant %q", args, out, errs, want)
	}
}

// TestImageIsPulledOnce: the registry gives each layer once to four workers, and the job that waits meanwhile
// says so.
func TestImageIsPulledOnce(t *testing.T) {
	t.Parallel()
	c := newImageCluster(t)
	run := c.runJob("multiNode: {nodes: 4}")
	progress := fmt.Sprintf("image %s on 4 nodes: %s is pulling", c.image, c.awaitPuller(3))
	c.wantOutput("job 1 waits for the "+progress, "why", "1")
	c.wantOutput("job 1 uses the image", "image", "rm", c.image)
	waittest.Until(t, "progress in the output", func() bool { return strings.Contains(run.log.String(), "job 1: "+progress) })
	close(c.resume)
	began := time.Now()
	c.wantSuccess(run)
	t.Logf("three copies and the job took %s\n%s", time.Since(began), run.log)
	for _, l := range c.layers {
		if gets, bytes := c.registry.Gets(l.Digest()), c.registry.BytesGiven(l.Digest()); gets != 1 || bytes != int64(len(l)) {
			t.Errorf("a layer of %d bytes was asked for %d times, and %d bytes were given", len(l), gets, bytes)
		}
	}
	c.wantOutput("no 4 of 4", "image", "ls")
	c.wantOutput("is on 4 nodes", "image", "pull", c.image)
	c.wantOutput("from 4 nodes", "image", "rm", c.image)
	c.wantOutput("no images", "image", "ls")

	c.registry.SetFault(imagetest.Corrupt().For(c.layers[0].Digest()))
	c.wantOutput("4 of 4 nodes have failed; w1: layer", "image", "pull", c.image)
}

// TestImageSurvivesKilledWorkers: one worker is killed while it unpacks, and the next while it serves copies.
func TestImageSurvivesKilledWorkers(t *testing.T) {
	t.Parallel()
	c := newImageCluster(t)
	run := c.runJob("array: 4")
	first := c.awaitPuller(3)
	waittest.Until(t, "unpacked files", func() bool { return len(c.unfinished(first)) > 0 })
	c.killWorker(first)
	t.Logf("killed %s with %d files unpacked", first, len(c.unfinished(first)))
	second := c.awaitPuller(2)
	close(c.resume)
	copiers := slices.DeleteFunc(slices.Clone(imageWorkers), func(name string) bool { return name == first || name == second })
	waittest.Until(t, "a copy", func() bool {
		// A small copy may be over before anybody looks.
		return len(c.unfinished(copiers[0])) > 0 || slices.Contains(c.nodesIn(volleyv1.NodeImageState_NODE_IMAGE_STATE_READY), copiers[0])
	})
	c.killWorker(second)
	t.Logf("killed %s with %d files copied", second, len(c.unfinished(copiers[0])))
	waittest.Until(t, "the image on the others", func() bool {
		return slices.Equal(c.nodesIn(volleyv1.NodeImageState_NODE_IMAGE_STATE_READY), copiers)
	})
	c.startWorker(first, "--cpus", "1")
	c.startWorker(second, "--cpus", "1")
	c.wantSuccess(run)
	waittest.Until(t, "four workers", func() bool { return len(c.list().GetNodes()) == len(imageWorkers) })
	c.wantOutput("is on 4 nodes", "image", "pull", c.image)
	for _, name := range imageWorkers {
		if left, err := os.ReadDir(filepath.Join(c.dir, name, "images")); len(left) != 1 {
			t.Errorf("%s has %v: %v", name, left, err)
		}
	}
	gets := c.registry.Gets(c.layers[1].Digest())
	if t.Logf("%d pulls", gets); gets > 3 {
		t.Errorf("%d pulls, want one, and at most one more for each killed worker", gets)
	}
}
