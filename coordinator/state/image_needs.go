// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/image/imagespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// imageNeeds is what a job with a container image needs of a worker. It is not changed once it is made.
type imageNeeds struct {
	// platforms are those of the image's variants, sources the paths that the job mounts. Both are sorted.
	platforms, sources []string
	gpus               bool
}

// newImageNeeds returns nil for a job without an image.
func newImageNeeds(spec *volleyv1.JobSpec) *imageNeeds {
	c := spec.GetContainer()
	if c == nil {
		return nil
	}
	n := &imageNeeds{platforms: imagespec.Platforms(c.GetImage()), gpus: spec.GetResources().GetGpu() > 0}
	for _, g := range spec.GetMultiNode().GetGroups() {
		n.gpus = n.gpus || g.GetResources().GetGpu() > 0
	}
	for _, m := range c.GetMounts() {
		if m.GetSource() != "" {
			n.sources = append(n.sources, m.GetSource())
		}
	}
	slices.Sort(n.platforms)
	slices.Sort(n.sources)
	return n
}

// key is the same for needs that the same workers meet.
func (n *imageNeeds) key() string {
	return fmt.Sprintf("image %q %q %t", n.platforms, n.sources, n.gpus)
}

// areMetBy reports whether refusal is empty, without making a text: the scheduler asks for many workers.
func (n *imageNeeds) areMetBy(h *volleyv1.Hello) bool {
	support := h.GetImages()
	return support != nil && support.GetRefusal() == "" && slices.Contains(n.platforms, h.GetPlatform()) &&
		n.forbiddenSource(support) == "" && (!n.gpus || support.GetGpuRefusal() == "")
}

// refusal says why a worker that knows images cannot run the tasks, in words that follow its name, and what
// to do if the reason does not say it. The reason is empty if it can.
func (n *imageNeeds) refusal(h *volleyv1.Hello) (reason, remedy string) {
	support := h.GetImages()
	source := n.forbiddenSource(support)
	switch {
	case support.GetRefusal() != "":
		return "cannot run images: " + support.GetRefusal(), ""
	case !slices.Contains(n.platforms, h.GetPlatform()):
		return fmt.Sprintf("is %s, and the image is for %s", h.GetPlatform(), strings.Join(n.platforms, ", ")), "use an image for " + h.GetPlatform()
	case source != "":
		return "does not allow mounting " + source, "start its worker with `--allow-mount` for that path or a directory above it"
	case n.gpus && support.GetGpuRefusal() != "":
		return "cannot give GPUs to images: " + support.GetGpuRefusal(), ""
	}
	return "", ""
}

// forbiddenSource returns a source that is below none of the worker's mount roots, or "".
func (n *imageNeeds) forbiddenSource(support *volleyv1.ImageSupport) string {
	for _, source := range n.sources {
		if !slices.ContainsFunc(support.GetMountRoots(), func(root string) bool {
			rest, ok := strings.CutPrefix(source, strings.TrimSuffix(root, "/"))
			return ok && root != "" && (rest == "" || rest[0] == '/')
		}) {
			return source
		}
	}
	return ""
}
