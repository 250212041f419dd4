// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/job/reads"
)

const namedByRecord = "named by a record"

// recordFiles is Options.RecordFiles as a set of absolute paths.
type recordFiles map[string]bool

// covers reports whether a file counts only for the records that name it. Code and configurations count for all, since
// they include each other.
func (f recordFiles) covers(abs string) bool {
	isNamed := len(f) > 0 && provenance.HasParentIn(f, abs)
	return isNamed && (!reads.IsSourceText(abs) || reads.IsDocument(abs))
}

// addRecordFiles adds Options.RecordFiles to the inputs. It comes last: a file that the program names too counts for all records.
func addRecordFiles(ctx context.Context, pi *programInputs, root *node) error {
	pi.recordFiles = recordFiles{}
	var paths []string
	for _, name := range pi.o.RecordFiles {
		if !filepath.IsAbs(name) {
			name = filepath.Join(pi.base, name)
			paths = append(paths, name)
			pi.extendTo(name)
		}
		pi.recordFiles[filepath.Clean(name)] = true
	}
	if len(paths) == 0 {
		return nil
	}
	sender := recordFileSender{programInputs: pi, at: root.find("map.over").node, ofProgram: maps.Clone(pi.inputs.items)}
	fits := sender.fitsSnapshot(ctx, paths)
	if !fits {
		paths = sender.linkFolders(paths)
	}
	return sender.addEach(ctx, paths, !fits)
}

// recordFileSender gives tasks the files that records name by relative paths.
type recordFileSender struct {
	*programInputs
	at *node
	// ofProgram are the inputs that the job has whatever its records.
	ofProgram map[string]*inputItem
}

// fitsSnapshot reports whether the files and folders can be copied, beside the other inputs.
func (s recordFileSender) fitsSnapshot(ctx context.Context, paths []string) bool {
	bytes, files := s.o.SnapshotBytes, s.o.SnapshotFiles-len(s.ofProgram)
	for _, it := range s.ofProgram {
		bytes -= s.copiedBytes(it)
	}
	for _, abs := range paths {
		switch info, err := os.Stat(abs); {
		case err != nil, s.ofProgram[abs] != nil:
		case info.IsDir():
			m, _ := s.measureDir(ctx, abs) // adding it reports the error
			bytes, files = bytes-m.copied, files-m.files
		default:
			bytes, files = bytes-s.copiedBytes(&inputItem{size: info.Size()}), files-1
		}
		if bytes < 0 || files < 0 {
			return false
		}
	}
	return true
}

// linkFolders has tasks use in place the deepest folder that holds all paths below one entry of the project. It returns the
// paths that are in no such folder.
func (s recordFileSender) linkFolders(paths []string) (rest []string) {
	folders, endings := map[string]string{}, map[string]bool{}
	for _, abs := range paths {
		entry := abs
		for !dirContains(filepath.Dir(entry), s.dir) {
			entry = filepath.Dir(entry)
		}
		if entry == abs {
			rest = append(rest, abs)
			continue
		}
		if folders[entry] == "" {
			folders[entry] = filepath.Dir(abs)
		}
		for !dirContains(folders[entry], abs) {
			folders[entry] = filepath.Dir(folders[entry])
		}
		endings[filepath.Ext(abs)] = s.recordFiles.covers(abs)
	}
	// Files like those of the records are the records of another run. The rest of the folder counts for all.
	isData := func(file string) bool {
		return s.ofProgram[file] == nil && (endings[filepath.Ext(file)] || s.recordFiles.covers(file))
	}
	for _, dir := range slices.Sorted(maps.Values(folders)) {
		if s.inputs.items[dir] == nil {
			s.inputs.items[dir] = &inputItem{abs: dir, name: s.rel(dir), at: s.at, path: "map.over", why: namedByRecord, kind: externalDirectory, isOutput: isData, ofRecord: true}
		}
	}
	return rest
}

// addEach adds the paths one by one, as copies or links, and what these files name in turn.
func (s recordFileSender) addEach(ctx context.Context, paths []string, asLinks bool) error {
	finder := s.newFinder()
	for _, v := range s.spec.GetEnv() {
		if strings.HasSuffix(v.GetName(), "PATH") { // a pickle names modules
			finder.SetVariable(v.GetName(), v.GetValue())
		}
	}
	s.inputs.why = namedByRecord
	for _, abs := range paths {
		if info, err := os.Stat(abs); err != nil || !info.IsDir() {
			finder.ExpandedCommand([]string{"cat", "./" + s.rel(abs)})
			continue
		}
		s.inputs.addEmptyDirectory(abs, s.at, "map.over")
		if err := s.inputs.addTree(ctx, abs, s.at, "map.over", nil); err != nil {
			return err
		}
	}
	if err := s.addFound(ctx, finder.Log, finder.Log.Files(), s.at, "map.over"); err != nil {
		return err
	}
	for abs, it := range s.inputs.items {
		if s.ofProgram[abs] == nil && (it.kind == plainFile || it.kind == linkedFile) && s.recordFiles.covers(abs) {
			it.ofRecord, it.why = true, namedByRecord
			if asLinks {
				it.kind = linkedFile
			}
		}
	}
	return nil
}
