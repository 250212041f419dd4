// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/data/tablefolder"
	"github.com/volley-batch/volley/internal/job/project"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// projectDir is the project of a job, and how the tasks see it. It answers
// questions about paths for the types that collect inputs.
type projectDir struct {
	o Options
	// dir is what the names of inputs are relative to: the directory of the job
	// file, or the one above it in which tasks start (see findStartDir). realDir
	// is dir with symbolic links resolved.
	dir, realDir string
	// above are the files and directories in the parents of dir that belong to
	// the project too, because relative paths lead into them: see extendTo.
	above []string
	// probe is set while the programs are scanned for such paths.
	probe *project.Probe
	// stopsAtProgram is set while findStartDir tries a directory.
	stopsAtProgram bool
	// base is the directory that paths in the command are relative to: the
	// job's workdir, or else dir, whose inputs are copied to each task's own.
	base string
	// inPlace says that the job has a workdir, so that inputs are not copied.
	inPlace bool
	// resultTable is results.to, whose parts are never inputs.
	resultTable string
	// fileFolders are results.files. A file in one is an input only if the job names it.
	fileFolders []string
	// isMap says that tasks report rows in results.jsonl.
	isMap bool
	// records are those of a map; nil: it has none. A file that their cells name is an input only by its own name.
	records *dataset.Set
	// jobFile is never an input. Otherwise every edit of it (more points, say)
	// would rerun all tasks.
	jobFile string
	// container is nil for a job without an image. imagePath is the file or directory of the image, if it is
	// one: it is never an input.
	container *volleyv1.Container
	imagePath string
	outputs   outputFilter
	variables inheritedVariables

	ignored map[string]*ignoreRules // of isIgnored, by directory
}

func (pd *projectDir) files() cachedFiles { return cachedFiles{pd.o.Cache} }

func (pd *projectDir) isProgram(abs string, size int64) bool {
	return rememberFact(pd.o.Cache, "is program", abs, func() bool { return project.IsProgram(abs, size) })
}

// jobDir returns the directory of the job file, which the paths in its keys are relative to.
func (pd *projectDir) jobDir() string { return filepath.Dir(pd.jobFile) }

// contains reports whether an absolute path belongs to the project.
func (pd *projectDir) contains(abs string) bool {
	return dirContains(pd.dir, abs) || slices.ContainsFunc(pd.above, func(entry string) bool { return dirContains(entry, abs) })
}

// nameOf returns a path as volleyv1.Provenance spells it.
func (pd *projectDir) nameOf(abs string) string {
	if name, ok := pd.nameInProject(abs); ok {
		return name
	}
	return abs
}

// containsReal is contains for a path without symbolic links.
func (pd *projectDir) containsReal(real string) bool {
	rel, err := filepath.Rel(pd.realDir, real)
	return err == nil && pd.contains(filepath.Join(pd.dir, rel))
}

// extendTo makes a path that tasks reach from their working directory part of
// the project: for ../data/x.csv, all of ../data.
func (pd *projectDir) extendTo(abs string) {
	if pd.inPlace || pd.contains(abs) {
		return
	}
	for !dirContains(filepath.Dir(abs), pd.dir) {
		abs = filepath.Dir(abs)
	}
	pd.above = append(pd.above, abs)
}

// nameInProject returns the name of the input at abs, which tasks get in their
// own directory, or false if that is not in the project or holds their working directory.
func (pd *projectDir) nameInProject(abs string) (string, bool) {
	return pd.rel(abs), pd.contains(abs) && !dirContains(abs, pd.dir)
}

// isTop reports whether a directory is that of the job file or above it. As an
// input it stands for a whole project, less what git ignores.
func (pd *projectDir) isTop(dir string) bool { return dirContains(dir, pd.jobDir()) }

// newFinder returns a Finder for the job's programs that has scanned nothing yet.
func (pd *projectDir) newFinder() *project.Finder {
	o := project.Options{Dirs: []string{pd.dir}, Above: pd.above, Base: pd.base, SubmitDir: pd.jobDir(), InPlace: pd.inPlace, Mounts: pd.mountSources(), Cache: pd.o.Cache, StopsAtProgram: pd.stopsAtProgram}
	if pd.inPlace {
		o.Dirs = append(o.Dirs, pd.base)
	}
	if pd.container == nil {
		o.Path, _ = pd.o.Getenv("PATH")
		o.Home, _ = pd.o.Getenv("HOME")
	}
	if pd.probe != nil {
		return pd.probe.NewFinder(o)
	}
	return project.NewFinder(o)
}

// finderPath returns a path of the project as a Finder of newFinder sees it.
func (pd *projectDir) finderPath(abs string) string {
	if pd.probe != nil {
		return pd.probe.View(abs)
	}
	return abs
}

// rel returns p relative to dir, for messages.
func (pd *projectDir) rel(p string) string { return relOrAbs(pd.dir, p) }

// isVolleyState reports whether a path is part of Volley's own state, which no
// job may depend on. The outputs of earlier tasks are allowed.
func (pd *projectDir) isVolleyState(abs string) bool {
	_, below, ok := strings.Cut("/"+pd.rel(abs)+"/", "/.volley/")
	return ok && !strings.HasPrefix(below, "worker/work/") || pd.isPartOfResults(abs)
}

// isPartOfResults reports whether a path is written for `results`. Other files in the table's folder count as anywhere.
func (pd *projectDir) isPartOfResults(abs string) bool {
	if slices.Contains(pd.fileFolders, abs) {
		return true
	}
	below, ok := strings.CutPrefix(abs, pd.resultTable+"/")
	name, _, _ := strings.Cut(below, "/")
	return ok && pd.resultTable != "" && tablefolder.IsOwnName(name)
}

// isShared reports whether a folder is one that all programs write to: /, /tmp or the home directory.
func (pd *projectDir) isShared(path string, info os.FileInfo) bool {
	home, _ := pd.o.Getenv("HOME")
	return info.IsDir() && (path == "/" || path == filepath.Clean(home) || info.Mode()&os.ModeSticky != 0)
}

// isImage reports whether a path is the job's image, or in it.
func (pd *projectDir) isImage(abs string) bool {
	return pd.imagePath != "" && dirContains(pd.imagePath, abs)
}

// isMounted reports whether tasks see a path of this machine through a mount of their image.
func (pd *projectDir) isMounted(abs string) bool {
	return slices.ContainsFunc(pd.container.GetMounts(), func(m *volleyv1.Mount) bool { return m.GetSource() != "" && dirContains(m.GetSource(), abs) })
}

// mountSources returns the paths of this machine that are mounted in the image.
func (pd *projectDir) mountSources() (sources []string) {
	for _, m := range pd.container.GetMounts() {
		if m.GetSource() != "" {
			sources = append(sources, m.GetSource())
		}
	}
	return sources
}

// isUsersOwn reports whether a path outside the project, in the command of a job with an image, plainly means
// the user's file. Any other, such as /app/main.py, means the image's, even if this machine has one too.
func (pd *projectDir) isUsersOwn(abs string) bool {
	if home, _ := pd.o.Getenv("HOME"); pd.isMounted(abs) || len(home) > 1 && dirContains(home, abs) {
		return true
	}
	var stat unix.Stat_t
	return unix.Stat(abs, &stat) == nil && stat.Uid != 0 && int(stat.Uid) == os.Getuid()
}

// withMountSources replaces the targets of mounts in a word or script by their sources, so that the files can
// be found on this machine.
func (pd *projectDir) withMountSources(text string) string {
	if len(pd.container.GetMounts()) == 0 {
		return text
	}
	return absolutePathRE.ReplaceAllStringFunc(text, func(match string) string {
		at := strings.IndexByte(match, '/')
		if source, ok := pd.mountSource(match[at:]); ok {
			return match[:at] + source
		}
		return match
	})
}

// absolutePathRE matches an absolute path in a word or script, with the character before it.
var absolutePathRE = regexp.MustCompile(`(^|[\s"'=<>:(,])/[^\s"'<>:;|&(),]*`)

// mountSource returns the path on this machine for a path in the image, if a mount shows one there.
func (pd *projectDir) mountSource(inImage string) (string, bool) {
	for _, m := range slices.Backward(pd.container.GetMounts()) {
		if rest, ok := strings.CutPrefix(inImage, m.GetTarget()); ok && (rest == "" || rest[0] == '/') {
			return m.GetSource() + rest, m.GetSource() != ""
		}
	}
	return "", false
}

// inputName returns the name of the input at abs, or false if tasks cannot have
// a file from there.
func (pd *projectDir) inputName(abs string) (string, bool) {
	name, ok := pd.nameInProject(abs)
	if !ok && pd.inPlace {
		if name, ok = relWithin(pd.base, abs); !ok { // ../src/m.py: used in place, watched under its absolute path
			name, ok = outsideName(abs), true
		}
	}
	return name, ok
}

// isIgnored is ignoreRules.match, with the rules of the nearest directory that
// holds both the path and dir. They are read on first use. Outputs are ignored too.
func (pd *projectDir) isIgnored(abs string, directory, whole bool) bool {
	if !directory && pd.outputs.looksLikeOutput(abs) {
		return true
	}
	if pd.inPlace && !pd.contains(abs) {
		return false
	}
	top := pd.dir
	if _, isBelow := relWithin(top, abs); !isBelow {
		top = environment.ProjectOf(pd.dir, abs)
	}
	if pd.ignored[top] == nil {
		if pd.ignored == nil {
			pd.ignored = map[string]*ignoreRules{}
		}
		pd.ignored[top] = rememberFact(pd.o.Cache, "ignore rules", top, func() *ignoreRules { return newIgnoreRules(top, pd.jobFile, pd.o.Getenv) })
	}
	return pd.ignored[top].match(abs, directory, whole)
}

// isOwnOutput reports whether this process writes its output to the file:
// `volley run > run.log`.
func (pd *projectDir) isOwnOutput(info fs.FileInfo) bool {
	return slices.ContainsFunc(pd.o.Output, func(out fs.FileInfo) bool { return os.SameFile(out, info) })
}

// environmentOf returns the environment that contains dir, or "".
func (pd *projectDir) environmentOf(dir string) string {
	if !pd.contains(dir) || dirContains(dir, pd.dir) {
		return ""
	}
	if above := pd.environmentOf(filepath.Dir(dir)); above != "" {
		return above
	}
	if rememberFact(pd.o.Cache, "is environment", dir, func() bool { return environment.Is(dir) }) {
		return dir
	}
	return ""
}

// linkTarget returns the target of a symbolic link, and whether it is inside
// the project.
func (pd *projectDir) linkTarget(link string) (string, bool) {
	if info, err := pd.files().lstat(link); err != nil || !isLink(info) {
		return "", false
	}
	to := rememberFact(pd.o.Cache, "link", link, func() string {
		target, _ := os.Readlink(link)
		return target
	})
	if to == "" {
		return "", false
	}
	if !filepath.IsAbs(to) {
		to = filepath.Join(filepath.Dir(link), to)
	}
	return filepath.Clean(to), pd.contains(filepath.Clean(to))
}

// copiedBytes returns how many bytes of an item are sent to the nodes.
func (pd *projectDir) copiedBytes(it *inputItem) int64 {
	if pd.inPlace || it.kind != plainFile || it.size > pd.o.FileBytes {
		return 0
	}
	return it.size
}

// maxMeasured bounds the files counted in a directory that is too large to
// copy.
const maxMeasured = 200_000

// dirSize is the size of a directory: all its bytes, the bytes that would be
// copied, and the number of files.
type dirSize struct {
	bytes, copied int64
	files         int
}

func (pd *projectDir) measureDir(ctx context.Context, top string) (dirSize, error) {
	var m dirSize
	err := fs.WalkDir(pd.files(), top+string(filepath.Separator), func(p string, e fs.DirEntry, err error) error {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			return nil // reported by the walk that adds the directory
		case filepath.Clean(p) == top:
			return nil
		case slices.Contains(project.SkippedDirs, e.Name()), pd.isImage(p), pd.isIgnored(p, e.IsDir(), pd.isTop(top)):
			if e.IsDir() {
				return fs.SkipDir
			}
			return nil
		case e.IsDir():
			if environment.Is(p) {
				return fs.SkipDir // packed separately
			}
			return nil
		}
		info, err := pd.files().entryInfo(p, e)
		if err != nil || pd.records.IsRecordData(p) {
			return nil //nolint:nilerr // it is gone
		}
		if m.bytes += info.Size(); info.Size() <= pd.o.FileBytes {
			m.copied += info.Size()
		}
		if m.files++; m.files > maxMeasured {
			return fs.SkipAll
		}
		return nil
	})
	return m, err
}

// escapes reports whether the relative path p leads out of its directory.
func escapes(p string) bool {
	p = path.Clean(filepath.ToSlash(p))
	return p == ".." || strings.HasPrefix(p, "../")
}

// dirContains reports whether the absolute path p is dir or below it.
func dirContains(dir, p string) bool {
	_, ok := relWithin(dir, p)
	return ok || p == dir
}

// relWithin is p relative to dir with forward slashes, if it is below it.
func relWithin(dir, p string) (string, bool) {
	if below, ok := strings.CutPrefix(p, dir); ok && strings.HasPrefix(below, "/") && isCleanBelow(below[1:]) {
		return below[1:], dir != ""
	}
	rel, err := filepath.Rel(dir, p)
	if err != nil || rel == "." || escapes(rel) {
		return "", false
	}
	return filepath.ToSlash(rel), true
}

// isCleanBelow reports whether a relative path is not empty, and has no element that filepath.Clean would remove.
func isCleanBelow(p string) bool { return p != "." && fs.ValidPath(p) }

// errorReason returns the text of a file error without its path, which the
// message already has.
func errorReason(err error) string {
	if pe, ok := errors.AsType[*fs.PathError](err); ok {
		return pe.Err.Error()
	}
	return err.Error()
}

// replaceBase replaces the last element of p with name, without cleaning p.
func replaceBase(p, name string) string {
	i := strings.LastIndexByte(strings.TrimRight(p, "/"), '/')
	return p[:i+1] + name
}
