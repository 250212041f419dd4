// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"slices"

	"github.com/volley-batch/volley/worker/runner"
)

// maxPlans bounds the plans, and maxHelpers the helpers, that an enclosure keeps.
const (
	maxPlans   = 8
	maxHelpers = 4
)

// imageHost is what an enclosure has for tasks in images. Only the thread that forks its tasks calls it,
// until close.
type imageHost struct {
	box   *Sandbox
	site  imageSite
	plans []*imagePlan // the oldest first
	// layouts is for a worker that may mount. Others have a helper for each user of an image, by its ids.
	layouts *layoutCache
	helpers map[[2]uint32]*helper
}

func newImageHost(e *enclosure, forRanks bool) (_ *imageHost, err error) {
	s := e.box
	h := &imageHost{box: s, helpers: make(map[[2]uint32]*helper), site: imageSite{
		Home: s.opts.Home, Visible: s.opts.Visible, ReadOnly: s.opts.ReadOnly, ForRanks: forRanks,
		id: e.id, tenant: e.tenant, base: e.baseNamespace(), guarded: s.switchesUser, noIDMaps: s.opts.noIDMaps,
	}}
	if e.view != nil {
		h.site.private = s.opts.Private
	}
	mayMount, err := s.mayMount()
	if mayMount {
		h.layouts, err = newLayoutCache(h.site, s.log)
	}
	if err != nil {
		return nil, err
	}
	return h, nil
}

func (h *imageHost) plan(c *runner.Container) (*imagePlan, error) {
	for _, p := range h.plans {
		if p.Container.Key == c.Key {
			return p, nil
		}
	}
	p, err := newImagePlan(c, &h.site, h.box.opts.cdiDirs)
	if err != nil {
		return nil, err
	}
	if h.plans = append(h.plans, p); len(h.plans) > maxPlans {
		h.plans = slices.Delete(h.plans, 0, 1)
	}
	return p, nil
}

// helper returns the one for a user, and starts it if need be.
func (h *imageHost) helper(u imageUser) (*helper, error) {
	ids := [2]uint32{u.UID, u.GID}
	if x := h.helpers[ids]; x != nil {
		// Ranks that have died with it may still ask it for their status.
		if h.site.ForRanks || x.isAlive() {
			return x, nil
		}
		h.closeHelpers()
	}
	if len(h.helpers) == maxHelpers && !h.site.ForRanks {
		h.closeHelpers()
	}
	x, err := startHelper(h.site, u)
	if err == nil {
		h.helpers[ids] = x
	}
	return x, err
}

// tryBuild builds a layout, and starts nothing in it.
func (h *imageHost) tryBuild(c *runner.Container) error {
	plan, err := h.plan(c)
	if err != nil {
		return err
	}
	if h.layouts != nil {
		return h.layouts.tryBuild(plan)
	}
	x, err := h.helper(plan.User)
	if err == nil {
		_, err = x.start(plan, &taskPaths{}, nil)
	}
	return err
}

func (h *imageHost) closeHelpers() {
	for _, x := range h.helpers {
		x.close()
	}
	clear(h.helpers)
}

// close blocks until all that tasks have written in images is removed. No task may run.
func (h *imageHost) close() error {
	h.closeHelpers()
	if h.layouts == nil {
		return nil
	}
	return h.layouts.close()
}
