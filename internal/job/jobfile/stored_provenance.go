// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"os"
	"time"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// KeepRecords leaves a deferred map the records that it has, for a reason of WhyKeepRecords. It returns a finding, unless
// they are local files that have travelled with the job, as its program has.
func KeepRecords(ctx context.Context, spec *volleyv1.JobSpec, why string) *volleyv1.Finding {
	renewWithoutRecords(ctx, spec)
	spec.Deferred.Records = nil
	m := spec.GetSpace().GetMap()
	if hasSentRecords(m) && !remote.IsURL(m.GetOver()) {
		return nil
	}
	return finding.RecordsFromSubmit.New(m.GetOver(), "only the records of the submit are known: "+why)
}

// renewWithoutRecords is renewProvenance for a map that has read no records here.
func renewWithoutRecords(ctx context.Context, spec *volleyv1.JobSpec) {
	outputs := outputGlobs(spec, cmp.Or(spec.GetWorkdir(), provenance.AbsolutePath(spec, ".")), nil)
	renewProvenance(ctx, spec, func(path string) bool { return provenance.Ignores(outputs, path) })
}

// renewProvenance records the present state of what a stored map uses in place, as if it were loaded now: a model may
// have been replaced in the months since. What has not changed, or is not on this machine, keeps its record. isOwn is
// true for records and outputs.
func renewProvenance(ctx context.Context, spec *volleyv1.JobSpec, isOwn func(path string) bool) {
	p, now := spec.GetProvenance(), time.Now().UnixMilli()
	if p == nil || !spec.GetDeferred().GetRecords().GetStored() {
		return
	}
	inputs := map[string]*volleyv1.Input{} // files, by absolute path
	for _, in := range spec.GetInputs() {
		if !in.GetDirectory() && !in.GetArchive() {
			inputs[provenance.AbsolutePath(spec, sharding.InputName(in))] = in
			renewInput(in)
		}
	}
	for _, w := range p.GetWatched() {
		if w.GetCopied() || w.GetChangedAt() == 0 && len(w.GetDigest()) > 0 { // the latter is a moved environment
			continue
		}
		abs := provenance.AbsolutePath(spec, w.GetPath())
		state := observeAgain(ctx, spec, abs, func(path string) bool {
			return isOwn(path) || path == spec.GetResults().GetTo() || path != abs && (inputs[path] != nil || path == spec.GetSubmitDir())
		})
		w.MayWrite = w.GetMayWrite() || spec.GetDeferred().GetRecords().GetMayBeEmpty() && !w.GetAlwaysInput() && isDatabase(state.NewestFile)
		if state.Files == 0 || state.ChangedAt <= max(w.GetChangedAt(), p.GetWatchedAt()-maxClockSkewMS) {
			continue
		}
		if isSameSharedFolder(ctx, abs, w) { // a swap file that came and went has given it a new time
			continue
		}
		w.Digest, w.CreatedAt, w.ChangedAt, w.FileSize, w.ChangedEntry = state.Digest, state.CreatedAt, state.ChangedAt, nil, ""
		w.DigestWithLitter = state.DigestWithLitter
		if state.NewestFile == abs && state.Bytes <= defaultFileBytes {
			w.Digest, w.FileSize = digestOfContent(abs), &state.Bytes
		}
		if in := inputs[abs]; in != nil {
			w.Digest = sharding.InputIdentity(in)
		}
	}
	p.WatchedAt = now
}

// isSameSharedFolder reports whether a watched path is a folder among the inputs, and still has the digest of that input.
func isSameSharedFolder(ctx context.Context, abs string, w *volleyv1.WatchedPath) bool {
	if w.FileSize != nil {
		return false
	}
	in, err := externalInput(ctx, &inputItem{abs: abs, name: w.GetPath()})
	return err == nil && bytes.Equal(in.GetDigest(), w.GetDigest())
}

// renewInput hashes a file that is used in place again if it has changed.
func renewInput(in *volleyv1.Input) {
	info, err := os.Stat(in.GetExternal())
	if err != nil || !info.Mode().IsRegular() || info.Size() == in.GetSize() && info.ModTime().UnixMilli() == in.GetModifiedMs() {
		return
	}
	digest := sharding.LargeDigest(in.GetPath(), info)
	if info.Size() <= defaultFileBytes {
		digest = digestOfContent(in.GetExternal())
	}
	if !bytes.Equal(digest, in.GetDigest()) {
		in.Bundle = 0
		in.Digest, in.Identity, in.Size, in.ModifiedMs = digest, nil, info.Size(), info.ModTime().UnixMilli()
	}
}

// digestOfContent takes a small file that cannot be read for an empty one: tasks get nothing from it either.
func digestOfContent(path string) []byte {
	content, _ := os.ReadFile(path)
	sum := sha256.Sum256(content)
	return sum[:]
}
