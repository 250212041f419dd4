// SPDX-License-Identifier: Apache-2.0

package nodefacts

import (
	"context"
	"io/fs"
	"os"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// FindSharedFolders returns, by name, the folders of a project to which tasks get a link in place of a copy.
func FindSharedFolders(spec *volleyv1.JobSpec) map[string]*volleyv1.Input {
	folders := map[string]*volleyv1.Input{}
	for _, in := range spec.GetInputs() {
		if spec.GetWorkdir() == "" && in.GetDirectory() && in.GetExternal() != "" && in.GetSize() > 0 && in.GetExternal() != "/"+in.GetPath() {
			folders[in.GetPath()] = in
		}
	}
	return folders
}

// UsesOwnFolder reports whether tasks on this machine get whatever it has at the external path of an input.
func UsesOwnFolder(in *volleyv1.Input) bool {
	if !in.GetPrefersNodeFolder() {
		return in.GetBundle() == 0
	}
	info, err := os.Stat(in.GetExternal())
	return err == nil && info.IsDir()
}

// observeSharedFolder is observePath for one of FindSharedFolders. submitted has no value yet on the submitter's machine.
func observeSharedFolder(ctx context.Context, spec *volleyv1.JobSpec, in *volleyv1.Input, submitted *volleyv1.NodeFact, isLeftOut func(string, fs.FileInfo) bool) (*volleyv1.NodeFact, error) {
	isOnNode, inProject := submitted.GetValue() != "", provenance.AbsolutePath(spec, in.GetPath())
	if isOnNode && !UsesOwnFolder(in) {
		return proto.CloneOf(submitted), nil
	}
	f, err := observePath(ctx, in.GetExternal(), func(path string, info fs.FileInfo) bool {
		return isLeftOut(inProject+strings.TrimPrefix(path, in.GetExternal()), info)
	})
	// On a shared file system the folder may have grown since the submit, which the rules for local runs judge.
	isSameFolder := f.GetCreatedAt() == submitted.GetCreatedAt() && f.GetChangedAt() > spec.GetProvenance().GetWatchedAt()
	if isOnNode && isSameFolder {
		return proto.CloneOf(submitted), nil
	}
	return f, err
}
