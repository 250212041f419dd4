// SPDX-License-Identifier: Apache-2.0

package taskreads

import (
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/job/reads"
)

// maxLinks bounds the links to folders that are followed for one process.
const maxLinks = 16

// dataLookups has what one process has done in place. Libraries list, try and resolve hundreds of paths, so such a lookup
// counts only if the process also reads a file there. The methods are called under the Recorder's mu.
type dataLookups map[hookRecord]bool

// note takes a record whose name is spelled as in volleyv1.Provenance.
func (l dataLookups) note(record hookRecord) {
	if record.kind != recordRead {
		record.stamp = 0
	}
	if len(l) < maxNames {
		l[record] = true
	}
}

// addToRecord is called when the process has ended.
func (l dataLookups) addToRecord(job *Recorder) {
	links, hasData, patterns := l.findLinks(job), map[string]bool{}, map[string]bool{}
	for file := range l {
		if file.kind != recordRead || job.uses[file.name].GetUses()&(reads.Read|reads.Written) != reads.Read {
			continue
		}
		folder := path.Dir(file.name)
		hasData[folder] = true
		if l[hookRecord{kind: recordListed, name: folder}] && path.Ext(file.name) != "" && !reads.IsSourceText(file.name) {
			patterns[reads.SiblingPattern(folder, file.name)] = true
		}
		for link, target := range links {
			below, ok := relativeTo(file.name, target)
			if ok { // one file is enough to show that the link leads elsewhere
				job.addUse(path.Join(link, below), reads.Read, file.stamp)
				delete(links, link)
			}
		}
	}
	for pattern := range patterns {
		addSiblings(job, pattern)
	}
	for file := range l {
		folder := path.Dir(file.name)
		if file.kind == recordMissed && path.IsAbs(folder) && hasData[folder] && job.inFolder[folder] < maxNamesInFolder/2 {
			job.addUseInPlace(file.name, reads.Missed, reads.NoFile)
		}
	}
}

// findLinks returns the targets of the links to folders that the process has looked at, as Path.resolve does.
func (l dataLookups) findLinks(job *Recorder) map[string]string {
	links := map[string]string{}
	for found := range l {
		if found.kind != recordFound || len(links) == maxLinks {
			continue
		}
		abs := provenance.AbsolutePath(job.spec, found.name)
		info, err := os.Lstat(abs)
		if err != nil || info.Mode()&os.ModeSymlink == 0 || job.hasChanged(info) {
			continue
		}
		if target, err := filepath.EvalSymlinks(abs); err == nil {
			links[found.name] = job.nameOf(target)
		}
	}
	return links
}

// addSiblings records which files of one kind a listed folder has, where the folder's own stamp does not tell: in the
// project's top folder, and where the job writes, for instance a cache beside its data.
func addSiblings(job *Recorder, pattern string) {
	folder := path.Dir(pattern)
	isStamped := folder != "." && job.uses[folder].GetUses()&(reads.Listed|reads.Written|reads.Crowded) == reads.Listed
	if isStamped || job.uses[pattern].GetUses()&reads.Written != 0 || len(job.uses) > maxNames {
		return
	}
	paths, stamp := reads.ListSiblings(provenance.AbsolutePath(job.spec, pattern))
	if stamp != 0 && stamp == job.uses[pattern].GetStamp() {
		return
	}
	isOwn := func(abs string) bool {
		info, err := os.Lstat(abs)
		return err != nil || job.hasChanged(info)
	}
	if stamp == 0 || slices.ContainsFunc(paths, isOwn) {
		job.storeUse(pattern, reads.Written, 0)
	} else {
		job.storeUse(pattern, reads.Listed, stamp)
	}
}
