// SPDX-License-Identifier: Apache-2.0

package folderlog

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

const (
	// maxListings is how often Recorder.Observe lists a directory whose folders keep changing.
	maxListings = 5
	// maxNamesBeside is how much is read of a folder beside the directory, which may be a data set.
	maxNamesBeside = 64
	// maxVersions bounds the log of one path, such as a heartbeat.
	maxVersions = 4096
	// Versions of up to maxKeptFile bytes stay in memory, up to maxKeptBytes in all. So the seeds and counters that other nodes add
	// to the model of rank 0 outlast the next save.
	maxKeptFile  = 128 << 10
	maxKeptBytes = 2 << 20
)

// ErrRestless means that folders were removed or renamed during each of several listings.
var ErrRestless = errors.New("folders are being removed or renamed")

// Directory is what a Recorder records.
type Directory interface {
	// ListFolders lists the directory anew, and returns its folders by path, including ".".
	ListFolders() (map[string]FolderID, error)
	// ListedEntries returns what the attempt has written, by the last listing. It is called once for a listing that counts.
	// wasClosed is true for a file that a writer is known to have closed since the listing before.
	ListedEntries(wasClosed func(name string) bool) []Entry
	// OpenFolder also opens paths that begin with "..", if they belong to the task.
	OpenFolder(name string) (*os.File, error)
	// ReadEntry returns the bytes of a file or the target of a link; nil: it has changed.
	ReadEntry(name string) []byte
	// NoteUnseenWrite tells of a version that no listing has shown closed at this path, since its folder was renamed first.
	NoteUnseenWrite(name string)
	// MayBeOfSave is false for the name of a log and the like.
	MayBeOfSave(name string) bool
}

// Entry is a file, a folder or a link.
type Entry struct {
	Path string
	Mode fs.FileMode
	// Size and Modified (Unix nanoseconds) are 0 for a folder.
	Size, Modified int64
	IsOpen         bool
	IsNew          bool // it was written since the listing before, whatever Size and Modified say
	IsAppended     bool // it is the version before with more at its end
	IsIncidental   bool // see checkpointv1.FileVersion
	IsRestored     bool // the attempt began with it at this path
}

// State is what the next worker process needs to go on recording. It can be stored with gob.
type State struct {
	Folders  folderSet
	Changes  []*checkpointv1.FolderChange
	Versions map[string][]*checkpointv1.FileVersion
	Commits  []uint64
	// Present has the paths of the last listing that have a version, and whether each was open.
	Present map[string]bool
	// ListedAt is when that listing began, in Unix nanoseconds, and ListedChanges how many changes came before it.
	ListedAt      int64
	ListedChanges int
}

// Recorder keeps the log of one node.
type Recorder struct {
	state   *State
	name    string // of the directory in its parent
	now     func() time.Time
	watcher *watcher
	// hasMissed: the watcher has not reported everything.
	hasMissed bool
	// departures has the first halves of renamings: their paths by cookie.
	departures map[uint32]string
	// hasNews: the log has grown since Observe has last said so.
	hasNews bool
	// closedBefore has the files that writers had closed when the present listing began, and closedSince those for the next.
	closedBefore, closedSince map[watchedName]bool
	// exportedAt is the time of the last Export, in Unix nanoseconds.
	exportedAt int64

	contents  map[*checkpointv1.FileVersion][]byte
	keptOrder []*checkpointv1.FileVersion
	keptBytes int64
}

// NewRecorder continues state, which may be empty, for a directory with the given base name. Close must follow.
func NewRecorder(state *State, name string, now func() time.Time) *Recorder {
	if state.Folders == nil {
		state.Folders = folderSet{parentFolder: {}}
	}
	if state.Versions == nil {
		state.Versions = map[string][]*checkpointv1.FileVersion{}
	}
	return &Recorder{
		state: state, name: name, now: now, watcher: newWatcher(), hasMissed: state.ListedAt != 0, exportedAt: state.ListedAt,
		departures: map[uint32]string{}, contents: map[*checkpointv1.FileVersion][]byte{},
		closedBefore: map[watchedName]bool{}, closedSince: map[watchedName]bool{},
	}
}

// Close ends the watching of folders, when the ranks have ended. Listings still work.
func (r *Recorder) Close() {
	r.watcher.close()
}

// AwaitEvent blocks until LogEvents has something to read, at most for limit. It must have returned before Close.
func (r *Recorder) AwaitEvent(limit time.Duration) { r.watcher.awaitEvent(limit) }

// Observe logs what has happened since the last call, and reports whether anything has. A listing counts only if no folder
// has changed meanwhile, since one that is renamed at that moment may be under both names, or under neither.
func (r *Recorder) Observe(dir Directory) (hasNews bool, _ error) {
	var before map[string]FolderID
	r.LogEvents()
	for range maxListings {
		began := r.now().UnixNano()
		maps.Copy(r.closedBefore, r.closedSince)
		clear(r.closedSince)
		folders, err := dir.ListFolders()
		if err != nil {
			return false, err
		}
		logged := len(r.state.Changes)
		r.LogEvents()
		if len(r.state.Changes) > logged {
			continue
		}
		if from, _ := r.state.Folders.findChange(folders); from != "" && !maps.Equal(folders, before) {
			before = folders
			continue
		}
		r.logUnreportedChanges(folders)
		r.watchFolders(dir, folders)
		r.logEntries(dir)
		clear(r.closedBefore)
		r.state.ListedAt = began
		r.state.ListedChanges = len(r.state.Changes)
		hasNews = r.hasNews
		r.hasNews = false
		return hasNews, nil
	}
	return false, ErrRestless
}

// sinceListing is the moment of something that the last listing has not shown.
func (r *Recorder) sinceListing() *checkpointv1.Moment {
	m := &checkpointv1.Moment{EarliestNs: r.state.ListedAt, LatestNs: r.now().UnixNano(), Changes: uint32(len(r.state.Changes))}
	if n := len(r.state.Commits); n > 0 {
		m.Commit = r.state.Commits[n-1]
	}
	return m
}

// LogEvents logs what the kernel has reported. If that concerns a folder it returns true, and Observe should follow soon.
func (r *Recorder) LogEvents() bool {
	events, isComplete := r.watcher.readEvents()
	r.hasMissed = r.hasMissed || !isComplete
	for _, e := range events {
		switch {
		case e.isClosedFile:
			r.closedSince[watchedName{e.watch, e.name}] = true
		case e.hasArrived && e.cookie == 0: // the next listing has the new folder
		case e.hasArrived:
			r.logChange(cmp.Or(r.departures[e.cookie], elsewhere), r.pathOfEvent(e))
			delete(r.departures, e.cookie)
		case e.cookie == 0:
			r.logChange(r.pathOfEvent(e), "")
		default:
			r.departures[e.cookie] = r.pathOfEvent(e)
		}
	}
	return slices.ContainsFunc(events, func(e folderEvent) bool { return !e.isClosedFile })
}

func (r *Recorder) pathOfEvent(e folderEvent) string {
	name := r.state.Folders.pathOfEvent(e)
	if name == path.Join(parentFolder, r.name) {
		return "."
	}
	return name
}

// logChange takes the empty string for a place that is not known.
func (r *Recorder) logChange(from, to string) {
	if isOutside(to) {
		to = ""
	}
	if from == "" || (isOutside(from) && to == "") {
		return
	}
	known := r.state.Folders[from]
	r.state.Changes = append(r.state.Changes, &checkpointv1.FolderChange{
		Path: []byte(from), RenamedTo: []byte(to), At: r.sinceListing(), HadFiles: known != nil && known.HadFiles,
	})
	r.state.Folders.applyChange(from, to)
	r.hasNews = true
}

// logUnreportedChanges also finds the folders that have left for a place without a watch.
func (r *Recorder) logUnreportedChanges(listed map[string]FolderID) {
	clear(r.departures)
	for range 2 * len(r.state.Folders) {
		from, to := r.state.Folders.findChange(listed)
		if from == "" {
			return
		}
		r.logChange(from, to)
	}
}

func (r *Recorder) watchFolders(dir Directory, listed map[string]FolderID) {
	for name, id := range listed {
		if known := r.state.Folders[name]; known == nil || known.ID != id {
			r.state.Folders[name] = &knownFolder{ID: id}
		}
	}
	for name, known := range r.state.Folders {
		if known.watch != 0 {
			continue
		}
		folder, err := dir.OpenFolder(name)
		if err != nil {
			continue // it has just been renamed, or is the parent of a task's whole directory
		}
		known.watch, err = r.watcher.watchFolder(folder)
		_ = folder.Close()
		if err != nil {
			known.watch = -1
			r.hasMissed = true
		}
	}
}

func (r *Recorder) logEntries(dir Directory) {
	present := map[string]bool{}
	entries := dir.ListedEntries(r.wasClosed)
	for _, e := range entries {
		if !e.Mode.IsDir() {
			r.markHadFiles(path.Dir(e.Path))
		}
		if !e.IsRestored && !r.isUnchanged(e) {
			r.logBeforeRenamings(dir, e)
		}
	}
	for _, e := range entries {
		if !e.IsRestored {
			r.logEntry(dir, e)
			present[e.Path] = e.IsOpen
		}
	}
	for name := range r.state.Present {
		if _, isPresent := present[name]; !isPresent {
			r.lastVersion(name).Removed = r.sinceListing()
			r.hasNews = true
		}
	}
	r.state.Present = present
}

func (r *Recorder) wasClosed(name string) bool {
	folder := r.state.Folders[path.Dir(name)]
	return folder != nil && r.closedBefore[watchedName{folder.watch, path.Base(name)}]
}

func (r *Recorder) markHadFiles(folder string) {
	for name := range pathAndParents(folder) {
		known := r.state.Folders[name]
		if known == nil || known.HadFiles {
			return
		}
		known.HadFiles = true
	}
}

func (r *Recorder) lastVersion(name string) *checkpointv1.FileVersion {
	versions := r.state.Versions[name]
	if len(versions) == 0 {
		return nil
	}
	return versions[len(versions)-1]
}

// isLogged reports whether e is the version that a path had at the last listing.
func (r *Recorder) isLogged(name string, e Entry) bool {
	last := r.lastVersion(name)
	if last == nil || last.GetRemoved() != nil {
		return false
	}
	return last.GetSize() == e.Size && last.GetModifiedNs() == e.Modified
}

func (r *Recorder) isUnchanged(e Entry) bool { return !e.IsNew && r.isLogged(e.Path, e) }

// logBeforeRenamings logs a file under the path at which it was written, if its folder was renamed before any listing saw it.
func (r *Recorder) logBeforeRenamings(dir Directory, e Entry) {
	name := e.Path
	written := r.sinceListing()
	for _, c := range slices.Backward(r.state.Changes[r.state.ListedChanges:]) {
		if to := string(c.GetRenamedTo()); to != "" && IsWithin(name, to) {
			name = rebase(name, to, string(c.GetPath()))
			written = c.GetAt()
		}
	}
	wasOpen := r.state.Present[name]
	wasSeen := !wasOpen && r.isLogged(name, e)
	if name == e.Path || wasSeen || e.IsIncidental {
		return
	}
	dir.NoteUnseenWrite(name)
	if !wasOpen {
		e.Path = name
		r.addVersion(e, written).Removed = r.sinceListing()
	}
}

func (r *Recorder) logEntry(dir Directory, e Entry) {
	wasOpen, wasPresent := r.state.Present[e.Path]
	if r.isUnchanged(e) && wasOpen == e.IsOpen {
		return
	}
	isInFolder := !e.Mode.IsDir() && path.Dir(e.Path) != "."
	// Another node may have renamed the folder, so a checkpoint may have the shorter version under another path.
	mayBeCommitted := isInFolder && r.lastVersion(e.Path).GetWritten().GetLatestNs() <= r.exportedAt
	extendsLast := wasPresent && e.IsAppended && !mayBeCommitted
	isContinued := wasOpen || extendsLast
	if versions := r.state.Versions[e.Path]; isContinued && !r.hasFolderChanged(e.Path) {
		r.state.Versions[e.Path] = versions[:len(versions)-1]
	}
	v := r.addVersion(e, r.sinceListing())
	isGrowing := e.IsOpen || e.IsAppended
	if isInFolder && !isGrowing && e.Size <= maxKeptFile {
		r.keepContent(v, dir.ReadEntry(e.Path))
	}
}

// hasFolderChanged reports whether a folder around a path was removed or renamed since the last listing.
func (r *Recorder) hasFolderChanged(name string) bool {
	return slices.ContainsFunc(r.state.Changes[r.state.ListedChanges:], func(c *checkpointv1.FolderChange) bool {
		return IsWithin(name, string(c.GetPath()))
	})
}

func (r *Recorder) addVersion(e Entry, written *checkpointv1.Moment) *checkpointv1.FileVersion {
	versions := r.state.Versions[e.Path]
	if len(versions) >= maxVersions {
		versions = versions[1:]
	}
	v := &checkpointv1.FileVersion{
		Path: []byte(e.Path), Mode: uint32(e.Mode), Size: e.Size, ModifiedNs: e.Modified, Written: written, Incidental: e.IsIncidental,
	}
	r.state.Versions[e.Path] = append(versions, v)
	r.hasNews = true
	return v
}

func (r *Recorder) keepContent(v *checkpointv1.FileVersion, content []byte) {
	const overhead = 256 // bytes, so that empty files are bounded too
	r.contents[v] = content
	r.keptOrder = append(r.keptOrder, v)
	r.keptBytes += v.GetSize() + overhead
	for r.keptBytes > maxKeptBytes {
		oldest := r.keptOrder[0]
		r.keptOrder = r.keptOrder[1:]
		r.keptBytes -= oldest.GetSize() + overhead
		delete(r.contents, oldest)
	}
}

// AddCommit notes that all ranks wait for a round: what any node has logged so far comes before all that follows.
func (r *Recorder) AddCommit(round uint64) {
	if !slices.Contains(r.state.Commits, round) {
		r.state.Commits = append(r.state.Commits, round)
	}
}

// WithdrawCommit undoes AddCommit, when the ranks go on although some node has not answered.
func (r *Recorder) WithdrawCommit(round uint64) {
	r.state.Commits = slices.DeleteFunc(r.state.Commits, func(other uint64) bool { return other == round })
}

// Export returns a copy of the log, without its clock.
func (r *Recorder) Export(dir Directory) *checkpointv1.FolderLog {
	r.exportedAt = r.now().UnixNano()
	log := &checkpointv1.FolderLog{
		Changes: slices.Clone(r.state.Changes), Commits: slices.Clone(r.state.Commits), Watched: !r.hasMissed,
	}
	for _, name := range slices.Sorted(maps.Keys(r.state.Versions)) {
		for _, v := range r.state.Versions[name] {
			exported := proto.CloneOf(v)
			if v != r.lastVersion(name) || v.GetRemoved() != nil {
				exported.Content = r.contents[v]
			}
			log.Versions = append(log.Versions, exported)
		}
	}
	for _, name := range readNames(dir, parentFolder, -1) {
		if name != r.name {
			log.NamesBeside = append(log.NamesBeside, sampleNames(dir, path.Join(parentFolder, name))...)
		}
	}
	return log
}

// sampleNames returns a path for each pattern of names in a folder that may be of a save.
func sampleNames(dir Directory, folder string) (paths [][]byte) {
	isSampled := map[string]bool{}
	for _, name := range readNames(dir, folder, maxNamesBeside) {
		if pattern := patternOf(name); dir.MayBeOfSave(name) && !isSampled[pattern] {
			isSampled[pattern] = true
			paths = append(paths, []byte(path.Join(folder, name)))
		}
	}
	return paths
}

// readNames is os.File.Readdirnames. It returns nothing for what is no readable folder.
func readNames(dir Directory, name string, n int) []string {
	folder, err := dir.OpenFolder(name)
	if err != nil {
		return nil
	}
	defer folder.Close()
	names, _ := folder.Readdirnames(n)
	return names
}
