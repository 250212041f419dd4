// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/worker/runner"
)

// maxLentScratches leaves room in a message for the two namespaces and the upper layer.
const maxLentScratches = maxHelperFDs - 3

// layoutLoan is what the worker needs to start tasks in a layout of its helper, and to see whether they
// have changed it. It comes with loanDescriptors. Only the helper cleans or removes the layout.
type layoutLoan struct {
	DropCapabilities []uintptr
	// Upper is the status of the empty upper layer; nil: there is none.
	Upper     *unix.Stat_t
	Scratches []unix.Stat_t
	Sources   []fileVersion
}

// newLayoutLoan describes a layout that is as new.
func newLayoutLoan(l *imageLayout, dropCapabilities []uintptr) *layoutLoan {
	loan := &layoutLoan{DropCapabilities: dropCapabilities, Sources: l.sources}
	if l.upper != nil {
		loan.Upper = &l.empty
	}
	for _, s := range l.scratches {
		loan.Scratches = append(loan.Scratches, s.stamp)
	}
	return loan
}

// loanDescriptors lists the descriptors of a loan in the order in which borrowLayout reads them.
func loanDescriptors(userNamespace *os.File, l *imageLayout) []int {
	fds := []int{int(userNamespace.Fd()), int(l.ns.Fd())}
	for _, s := range l.scratches {
		fds = append(fds, int(s.dir.Fd()))
	}
	if l.upper != nil {
		fds = append(fds, int(l.upper.Fd()))
	}
	return fds
}

// borrowedLayout is the worker's end of a loan. It is guarded by helper.mu.
type borrowedLayout struct {
	layout     imageLayout
	namespaces runner.Namespaces
	start      *plainStart // what may be started in it
	inUse      bool        // a task runs in it
	expiry     *time.Timer
}

// borrowLayout takes the descriptors that conn has received. It returns nil if some are missing,
// as they are when this process has too many open files.
func borrowLayout(loan *layoutLoan, conn *helperConn, start *plainStart) *borrowedLayout {
	want := 2 + len(loan.Scratches)
	if loan.Upper != nil {
		want++
	}
	fds := conn.received
	if len(fds) != want {
		conn.closeReceived()
		return nil
	}
	conn.received = nil
	b := &borrowedLayout{
		layout:     imageLayout{ns: os.NewFile(uintptr(fds[1]), "layout"), sources: loan.Sources, idleSince: time.Now()},
		namespaces: runner.Namespaces{User: fds[0], Mount: fds[1], DropCapabilities: loan.DropCapabilities},
		start:      start,
	}
	for i, stamp := range loan.Scratches {
		b.layout.scratches = append(b.layout.scratches, &scratch{dir: os.NewFile(uintptr(fds[2+i]), "scratch"), stamp: stamp, clean: true})
	}
	if loan.Upper != nil {
		b.layout.upper, b.layout.empty = os.NewFile(uintptr(fds[want-1]), "upper"), *loan.Upper
	}
	return b
}

func (b *borrowedLayout) close() {
	b.expiry.Stop()
	b.layout.closeFiles()
	closeFD(b.namespaces.User)
}

// plainStart is a runner.Program.Plain that a helper has started. The worker cannot look into an image,
// so it starts only programs that the helper has found.
type plainStart struct {
	plan                    *imagePlan
	paths                   taskPaths
	name, searchPath, found string
}

func newPlainStart(plan *imagePlan, paths *taskPaths, p *runner.Program, found string) *plainStart {
	s := &plainStart{plan: plan, paths: *paths, name: p.Path, searchPath: p.SearchPath(), found: found}
	s.paths.Shown = slices.Clone(paths.Shown)
	return s
}

// matches reports whether p is the same program, and needs the same layout.
func (s *plainStart) matches(plan *imagePlan, paths *taskPaths, p *runner.Program) bool {
	return p.Plain && plan == s.plan && p.Path == s.name && s.paths.equal(paths) && p.SearchPath() == s.searchPath
}
