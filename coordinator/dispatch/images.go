// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/coordinator/imageshare"
	"github.com/volley-batch/volley/coordinator/state"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// imageTickEvery is how often stalled transfers are looked for, and the engine is told of the others.
	imageTickEvery = time.Second
	// maxNodeImages bounds what is kept of one report.
	maxNodeImages = 10_000
)

// Images knows the container images of the connected workers, and tells those that wait for one where to
// get it. It is safe for concurrent use. No method blocks, so they may be called in a view.
type Images struct {
	engine Engine

	mu       sync.Mutex
	planner  *imageshare.Planner
	sessions map[uint32]*session // those that have reported
	ticking  bool
	onChange func()
}

func newImages() *Images {
	return &Images{planner: imageshare.New(), sessions: map[uint32]*session{}, onChange: func() {}}
}

// OnChange sets a function that is called when the result of Wait may have changed. It must not block.
func (im *Images) OnChange(f func()) {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.onChange = f
}

// report takes ConnectRequest.images.
func (im *Images) report(s *session, images *volleyv1.NodeImages) {
	images.Images = images.Images[:min(len(images.Images), maxNodeImages)]
	im.change(func(now time.Time) (orders []imageshare.Order) {
		select {
		case <-s.done:
			return nil // it may have left already
		default:
		}
		if im.sessions[s.worker] != s {
			orders = im.planner.Leave(s.worker, now)
			im.sessions[s.worker] = s
		}
		return append(orders, im.planner.Report(imageshare.Node{Worker: s.worker, Hello: s.hello, Network: peerNetwork(s)}, images, now)...)
	})
}

// peerNetwork returns imageshare.Node.Network. Workers without certificates reach only those of their machine.
func peerNetwork(s *session) string {
	switch addr := s.hello.GetPeerAddr(); {
	case addr == "":
		return "node " + s.hello.GetNodeId()
	case strings.HasPrefix(addr, "unix:"):
		return "machine " + s.addr()
	}
	return "cluster"
}

// leave forgets a session that is closed.
func (im *Images) leave(s *session) {
	im.change(func(now time.Time) []imageshare.Order {
		if im.sessions[s.worker] != s {
			return nil
		}
		delete(im.sessions, s.worker)
		return im.planner.Leave(s.worker, now)
	})
}

// change calls f under the lock, and sends its orders.
func (im *Images) change(f func(now time.Time) []imageshare.Order) {
	im.mu.Lock()
	wasBusy := im.planner.Busy()
	for _, o := range f(time.Now()) {
		im.sessions[o.Worker].queue(func(m *volleyv1.ConnectResponse) { m.ImageSources = append(m.ImageSources, o.Source) })
	}
	busy, onChange := im.planner.Busy(), im.onChange
	if busy && !im.ticking {
		im.ticking = true
		go im.tick()
	}
	im.mu.Unlock()
	if wasBusy || busy {
		onChange()
	}
}

// tick repeats itself while images are on their way, which ends with the last session at the latest.
func (im *Images) tick() {
	var advancing map[uint32][]string
	im.change(func(now time.Time) []imageshare.Order {
		orders := im.planner.Tick(now)
		advancing = im.planner.Advancing()
		if im.ticking = im.planner.Busy(); im.ticking {
			time.AfterFunc(imageTickEvery, im.tick)
		}
		return orders
	})
	if len(advancing) > 0 {
		_ = im.engine.GettingImages(context.Background(), advancing) // an error: this engine times no holds
	}
}

// Wait returns Job.image_wait. Call it in a view.
func (im *Images) Wait(st *state.State, j *state.Job) *volleyv1.ImageWait {
	return im.wait(j, func() map[uint32]string { return st.ImageIDs(j) })
}

// WaitOfBrief is Wait for a job that may be a copy.
func (im *Images) WaitOfBrief(j *state.BriefJob) *volleyv1.ImageWait {
	return im.wait(j.Job, j.ImageIDs)
}

func (im *Images) wait(j *state.Job, imageIDs func() map[uint32]string) *volleyv1.ImageWait {
	if j.Spec.GetContainer() == nil || j.Counts().GetStarting() == 0 {
		return nil
	}
	im.mu.Lock()
	defer im.mu.Unlock()
	if !im.planner.Busy() {
		return nil
	}
	return im.planner.Wait(imageIDs())
}

// Nodes lists the images of each node, by its name. They must not be modified.
func (im *Images) Nodes() []*volleyv1.ImagesOfNode {
	im.mu.Lock()
	defer im.mu.Unlock()
	var list []*volleyv1.ImagesOfNode
	for worker, s := range im.sessions {
		list = append(list, &volleyv1.ImagesOfNode{NodeId: s.hello.GetNodeId(), NodeName: s.hello.GetName(), Images: im.planner.Images(worker)})
	}
	slices.SortFunc(list, func(a, b *volleyv1.ImagesOfNode) int {
		return strings.Compare(a.GetNodeName()+"\x00"+a.GetNodeId(), b.GetNodeName()+"\x00"+b.GetNodeId())
	})
	return list
}

// Pull asks the workers that are true in workers to get an image, and returns the ids of their nodes.
func (im *Images) Pull(pull *volleyv1.ImagePull, workers map[uint32]bool) (nodes []string) {
	im.mu.Lock()
	defer im.mu.Unlock()
	for worker, s := range im.sessions {
		if workers[worker] {
			s.queue(func(m *volleyv1.ConnectResponse) { m.ImagePulls = append(m.ImagePulls, pull) })
			nodes = append(nodes, s.hello.GetNodeId())
		}
	}
	slices.Sort(nodes)
	return nodes
}

// Remove asks the nodes that have images with these ids to delete them, and returns the ids of the nodes.
func (im *Images) Remove(ids map[string]bool) (nodes []string) {
	im.mu.Lock()
	defer im.mu.Unlock()
	for worker, s := range im.sessions {
		var has []string
		for _, img := range im.planner.Images(worker).GetImages() {
			if ids[img.GetId()] {
				has = append(has, img.GetId())
			}
		}
		if len(has) > 0 {
			s.queue(func(m *volleyv1.ConnectResponse) { m.RemoveImages = append(m.RemoveImages, has...) })
			nodes = append(nodes, s.hello.GetNodeId())
		}
	}
	slices.Sort(nodes)
	return nodes
}
