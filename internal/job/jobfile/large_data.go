// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/volley-batch/volley/internal/data/bundle"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// SendPolicy says whether a job's LargeData is sent.
type SendPolicy int

// The policies for a job without `sendData`, with true and with false.
const (
	SendIfNeeded SendPolicy = iota
	SendAlways
	SendNever
)

func sendPolicyOf(root *node) SendPolicy {
	switch n := root.get("sendData"); {
	case n == nil:
		return SendIfNeeded
	case n.b:
		return SendAlways
	}
	return SendNever
}

// LargeData is what becomes one bundle: a folder, the single files of a job on one file system, or the records of a map.
type LargeData struct {
	// Name is for messages. A node that can read Path most likely has all of the data.
	Name, Path string
	// Warning may be set by Cut.
	Warning *volleyv1.Finding

	spec *volleyv1.JobSpec
	// Either records is set, or project and items.
	records *dataset.Built
	project *projectDir
	items   []*inputItem
	// isOutput is that of dataset.BuildOptions, for records.
	isOutput func(abs string) bool
	// wantsAll is SendAlways. It also sends large files beside the records if no program is seen to read them.
	wantsAll bool
	// prefersNodeFolder is that of the input, after Cut.
	prefersNodeFolder bool
}

// findLargeInputs groups the inputs that are used in place only because of their size, or of a link.
func findLargeInputs(programs *programInputs, items []*inputItem, policy SendPolicy) (all []*LargeData) {
	groups := map[any]*LargeData{}
	for _, it := range items {
		if programs.inPlace || !it.canBeSent() {
			continue
		}
		var key any = it
		var stat syscall.Stat_t
		if err := syscall.Stat(it.abs, &stat); err == nil && it.kind != externalDirectory {
			key = stat.Dev
		}
		if groups[key] == nil {
			groups[key] = &LargeData{Name: it.name, Path: it.input.GetExternal(), spec: programs.spec, project: programs.projectDir, wantsAll: policy == SendAlways}
			all = append(all, groups[key])
		} else {
			groups[key].Name = groups[key].items[0].name + " and other files"
		}
		groups[key].items = append(groups[key].items, it)
	}
	return all
}

// nameLargeRecords returns LargeData.Name for the records of a map.
func nameLargeRecords(m *volleyv1.Map) string {
	if columns := m.GetFileColumns(); len(columns) > 0 {
		return fmt.Sprintf("what the column %q names", columns[0])
	}
	return m.GetOver()
}

// IsSmallMap reports whether these are records that any coordinator may keep on its disk. The job
// gets them as they were at the submit, even if the files change.
func (d *LargeData) IsSmallMap() bool {
	return d.records != nil && (d.records.Bytes <= 1<<30 || d.spec.GetSpace().GetMap().GetCopy())
}

// Cut makes the bundle. It reads the files that have changed since the last time. The caller sets the callbacks of o.
func (d *LargeData) Cut(ctx context.Context, o bundle.Options) (*bundle.Index, error) {
	if dir := environment.DefaultCacheDir(); dir != "" {
		o.CacheDir = filepath.Join(filepath.Dir(dir), "chunks")
	}
	switch {
	case d.records != nil:
		return d.cutRecords(ctx, o)
	case d.items[0].kind == externalDirectory:
		return d.cutFolder(ctx, d.items[0], o)
	}
	var paths []string
	for _, it := range d.items {
		paths = append(paths, it.abs)
	}
	x, err := bundle.Cut(ctx, bundle.CommonFolder(paths), paths, o)
	for _, it := range d.items {
		if err == nil && !x.HasVersion(it.abs, it.input.GetSize(), it.input.GetModifiedMs()) {
			err = fmt.Errorf("%s changed while it was read", it.name)
		}
	}
	return x, err
}

func (d *LargeData) cutFolder(ctx context.Context, it *inputItem, o bundle.Options) (*bundle.Index, error) {
	root, err := externalPlace(it.abs)
	if err != nil {
		return nil, err
	}
	paths, err := bundle.ListFolder(ctx, root, func(name string, isDir bool) bool {
		base, abs := filepath.Base(name), filepath.Join(it.abs, name)
		isNeverSent := slices.Contains(project.SkippedDirs, base) || base == ".env"
		return isNeverSent || d.project.isImage(abs) || d.project.isIgnored(abs, isDir, false)
	})
	if err != nil {
		return nil, err
	}
	for _, abs := range it.namedFiles {
		paths = append(paths, root+abs[len(it.abs):])
	}
	// A folder outside the project belongs to the machine: nodes may have all of a data set there, or keep what tasks write.
	if real, err := filepath.EvalSymlinks(it.abs); err == nil && !d.project.containsReal(real) && !d.wantsAll {
		d.prefersNodeFolder = true
		d.Warning = finding.OutsideFolderCopied.New(it.name,
			fmt.Sprintf("nodes that lack %s get a copy for %s, and what tasks write to a copy is not kept", root, it.name))
	}
	o.WholeFolder = true
	return bundle.Cut(ctx, root, paths, o)
}

func (d *LargeData) cutRecords(ctx context.Context, o bundle.Options) (*bundle.Index, error) {
	if d.records.NeedsUnitPlan() {
		return nil, errors.New("other nodes have joined since the source was planned; `sendData: true` sends it")
	}
	set, err := dataset.Open(ctx, d.spec, d.records)
	if err != nil {
		return nil, err
	}
	sidecars := d.records.Sidecars
	namesakes, err := findNamesakes(ctx, set, d.isOutput)
	switch {
	case err != nil:
		return nil, err
	case d.spec.GetSpace().GetMap().GetPlacesFiles(): // tasks look for them in the project
		sidecars = nil
	case len(sidecars) > 0 || d.wantsAll:
		sidecars = append(namesakes, sidecars...)
	default:
		sidecars = slices.DeleteFunc(namesakes, isTooLargeForLabels)
	}
	return set.CutBundle(ctx, sidecars, o)
}

// isTooLargeForLabels keeps a video from being sent only because it is named like a record. A library that misses a
// file of labels may go on without them, so those are sent although no program is seen to read them.
func isTooLargeForLabels(path string) bool {
	const maxLabelBytes = 1 << 20
	info, err := os.Stat(path)
	return err != nil || !info.Mode().IsRegular() || info.Size() > maxLabelBytes
}

// findNamesakes returns the files such as a.txt or a.jpg.json beside the record a.jpg: a library may look for them.
func findNamesakes(ctx context.Context, set *dataset.Set, isOutput func(string) bool) (paths []string, _ error) {
	others, err := filesBesideRecords(ctx, set, isOutput)
	if len(others) == 0 {
		return nil, err
	}
	withoutExtension := func(path string) string { return path[:len(path)-len(filepath.Ext(path))] }
	stems := map[string]bool{}
	for _, record := range set.LocalPaths {
		stems[record] = true
		stems[withoutExtension(record)] = true
	}
	for path := range others {
		if stems[withoutExtension(path)] {
			paths = append(paths, path)
		}
	}
	return paths, nil
}

// Attach makes a bundle part of the job, once the coordinator has its blobs.
func (d *LargeData) Attach(b *volleyv1.Bundle) {
	if data := d.spec.GetSpace().GetMap().GetData(); d.records != nil {
		data.Bundle, data.SharedPath = b, ""
		return
	}
	d.spec.Bundles = append(d.spec.Bundles, b)
	for _, it := range d.items {
		it.input.Bundle, it.input.PrefersNodeFolder = uint32(len(d.spec.Bundles)), d.prefersNodeFolder
	}
}
