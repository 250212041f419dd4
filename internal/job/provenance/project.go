// SPDX-License-Identifier: Apache-2.0

package provenance

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/data/environment"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// SameProject reports whether two jobs come from one project, or from clones of it. The folder of a task stands for
// itself here, so that no task takes over another's job. For results, see HomeFinder.ShareProject.
func SameProject(a, b *volleyv1.JobSpec) bool {
	marks := a.GetProvenance().GetProject()
	if InDifferentCopies(a, b) { // a slot hands its directory on from task to task
		marks = slices.DeleteFunc(slices.Clone(marks), func(mark string) bool { return slices.Contains(a.GetProvenance().GetFolder(), mark) })
	}
	return a.GetSubmitDir() == b.GetSubmitDir() || shareMark(marks, b.GetProvenance().GetProject())
}

// SameFolder reports whether two jobs come from one folder, which may have been moved between them.
func SameFolder(a, b *volleyv1.JobSpec) bool {
	if InDifferentCopies(a, b) {
		return false
	}
	return a.GetSubmitDir() == b.GetSubmitDir() || shareMark(a.GetProvenance().GetFolder(), b.GetProvenance().GetFolder())
}

// GlobalMarks returns the marks of a job's folder and project, for comparing it with jobs of other clusters and state
// directories. Its place beside the state directory, which is the same for most projects, counts only within its cluster.
func GlobalMarks(spec *volleyv1.JobSpec, cluster string) (folder, project []string) {
	folder, project = slices.Clone(spec.GetProvenance().GetFolder()), slices.Clone(spec.GetProvenance().GetProject())
	const place = 1 // in the order of Projects.Describe
	if len(folder) > place && len(project) > place {
		folder[place] = newMark(folder[place], cluster)
		project[place] = folder[place]
	}
	return folder, project
}

// SubmitDirBeside returns where the folder of a job is, given where its state directory is now. It is empty for a job
// that was not submitted in or below the folder that had the state directory.
func SubmitDirBeside(spec *volleyv1.JobSpec, stateDir string) string {
	for top := spec.GetSubmitDir(); top != filepath.Dir(top); top = filepath.Dir(top) {
		rel, err := filepath.Rel(top, spec.GetSubmitDir())
		if err == nil && slices.Contains(spec.GetProvenance().GetFolder(), newMark("state", rel)) {
			return filepath.Join(filepath.Dir(stateDir), rel)
		}
	}
	return ""
}

func shareMark(a, b []string) bool {
	return slices.ContainsFunc(a, func(mark string) bool { return slices.Contains(b, mark) })
}

// Projects describes the projects of the jobs that one command submits. It asks git once for each
// repository, and writes nothing. It is not safe for concurrent use.
type Projects struct {
	// StateDir is the .volley that gets the jobs; empty: a cluster does.
	StateDir     string
	repositories map[string]*repository // by top folder
}

// Describe sets the project and the commit in the provenance of a job. A project is known by
//   - its folder's inode, which stays when the folder is renamed;
//   - its place beside the state directory, which stays when both are copied;
//   - its place in a git repository, which all clones have.
func (ps *Projects) Describe(ctx context.Context, spec *volleyv1.JobSpec) {
	if spec.Provenance == nil {
		spec.Provenance = &volleyv1.Provenance{}
	}
	p, dir := spec.Provenance, spec.GetSubmitDir()
	if info, err := os.Stat(dir); err == nil {
		inode, _ := environment.FileTimes(info)
		born, ok := birthTime(dir, info)
		where := fmt.Sprint(born.UnixNano())
		if !ok { // inodes alone repeat between machines
			where, _ = os.Hostname()
		}
		p.Folder = append(p.Folder, newMark("inode", fmt.Sprint(inode), where))
	}
	if rel, err := filepath.Rel(filepath.Dir(ps.StateDir), dir); err == nil && ps.StateDir != "" {
		p.Folder = append(p.Folder, newMark("state", rel))
	}
	p.Project = slices.Clone(p.Folder)
	top := repositoryAround(dir)
	if top == "" {
		return
	}
	r := ps.repositories[top]
	if r == nil {
		if ps.repositories == nil {
			ps.repositories = map[string]*repository{}
		}
		r = readRepository(ctx, top)
		ps.repositories[top] = r
	}
	for _, name := range r.names {
		p.Project = append(p.Project, newMark("git", name, strings.TrimPrefix(dir, top)))
	}
	p.GitCommit = r.commit
	p.GitDirty = r.commit != "" && (r.modified || slices.ContainsFunc(spec.GetInputs(), func(in *volleyv1.Input) bool {
		return !in.GetDirectory() && !in.GetArchive() && r.isUntracked(AbsolutePath(spec, in.GetPath()))
	}))
}

// newMark is a digest, since the address of a repository may contain a password.
func newMark(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return fmt.Sprintf("%x", sum[:12])
}

func repositoryAround(dir string) string {
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, ".git")); err == nil {
			return dir
		}
	}
	return ""
}

// repository is what git has said about a work tree.
type repository struct {
	// names are its first commits and, for shallow clones, which lack those, the address of its origin.
	names     []string
	commit    string
	modified  bool            // a tracked file differs from the commit
	untracked map[string]bool // absolute paths of files and folders
}

// gitTimeout bounds the wait for git. Without an answer, a job has no commit, and clones do not share its results.
const gitTimeout = 3 * time.Second

func readRepository(ctx context.Context, top string) *repository {
	ctx, cancel := context.WithTimeout(ctx, gitTimeout)
	defer cancel()
	var status, roots, origin string
	var calls sync.WaitGroup
	ask := func(answer *string, args ...string) {
		calls.Go(func() {
			git := exec.CommandContext(ctx, "git", append([]string{"--no-optional-locks", "-c", "core.fsmonitor=false", "-C", top}, args...)...)
			git.WaitDelay = time.Second
			if out, err := git.Output(); err == nil {
				*answer = string(out)
			}
		})
	}
	ask(&status, "status", "--porcelain=v2", "--branch", "--no-ahead-behind", "--no-renames", "--untracked-files=normal", "-z")
	ask(&roots, "rev-list", "--first-parent", "--max-parents=0", "HEAD")
	ask(&origin, "config", "--get", "remote.origin.url")
	calls.Wait()
	r := &repository{names: strings.Fields(roots), untracked: map[string]bool{}}
	if origin != "" {
		r.names = append(r.names, origin)
	}
	for line := range strings.SplitSeq(status, "\x00") {
		switch kind, rest, _ := strings.Cut(line, " "); kind {
		case "#":
			if commit, ok := strings.CutPrefix(rest, "branch.oid "); ok && commit != "(initial)" {
				r.commit = commit
			}
		case "?":
			r.untracked[filepath.Join(top, rest)] = true
		case "1", "2", "u":
			r.modified = true
		}
	}
	return r
}

func (r *repository) isUntracked(path string) bool {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if r.untracked[path] {
			return true
		}
	}
	return false
}
