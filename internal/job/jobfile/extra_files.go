// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/job/reads"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxFilesBeside is the most entries of a folder that come along with one of its files. A larger one is a data set.
const maxFilesBeside = 200

// extraFinder chooses the files that tasks get although nothing names them.
type extraFinder struct {
	*programInputs
	// bytesLeft and filesLeft are the room below the size limits.
	bytesLeft int64
	filesLeft int
	// closed are the paths at and below which nothing is added: inputs, and the places of outputs.
	closed map[string]bool
	found  []*inputItem
}

// findExtraFiles returns the files that git tracks, and those beside the data files among the inputs. jobs share the limit on files.
func findExtraFiles(programs *programInputs, jobs int) []*inputItem {
	f := extraFinder{programInputs: programs, bytesLeft: programs.o.SnapshotBytes, filesLeft: programs.o.SnapshotFiles/jobs - len(programs.inputs.items), closed: map[string]bool{}}
	for abs, it := range f.inputs.items {
		f.bytesLeft -= f.copiedBytes(it)
		f.closed[abs] = it.kind != emptyDirectory
	}
	for _, name := range []string{"results.json", "results.jsonl"} {
		f.closed[filepath.Join(f.dir, name)] = true
	}
	f.closed[f.jobFile] = true
	f.addGroup(f.listTracked(), "tracked by git")
	f.addFilesBesideData()
	return f.found
}

// listTracked returns what git tracks in the folder in which tasks start, also in submodules.
func (f *extraFinder) listTracked() (paths []string) {
	top := f.dir
	for !hasRepository(top) {
		if top == filepath.Dir(top) {
			return nil
		}
		top = filepath.Dir(top)
	}
	for open := []string{top}; len(open) > 0; open = open[1:] {
		_, err := os.Stat(filepath.Join(open[0], ".gitmodules"))
		for name := range rememberFact(f.o.Cache, "tracked files", open[0], func() map[string]bool { return trackedFiles(open[0]) }) {
			abs := filepath.Join(open[0], name)
			switch {
			case !filepath.IsLocal(name) || abs == open[0] || !provenance.IsWithin(abs, f.dir):
			case err == nil && hasRepository(abs):
				open = append(open, abs)
			default:
				paths = append(paths, abs)
			}
		}
	}
	slices.Sort(paths)
	return paths
}

func hasRepository(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, ".git"))
	return err == nil
}

// addFilesBesideData adds the other files in the folders of data files. The project's own folder has all kinds of
// things, so there a file must share the name: train.idx beside train.bin.
func (f *extraFinder) addFilesBesideData() {
	stems := map[string]map[string]bool{} // of the data files, by folder
	for abs, it := range f.inputs.items {
		isChosen := it.isDeclared() && strings.ContainsAny(it.why, "*?[{") // a pattern says which files are not wanted
		if it.kind == plainFile && !isChosen && !it.incidental && !reads.IsSourceText(abs) && !f.isProgram(abs, it.size) {
			dir := filepath.Dir(abs)
			if stems[dir] == nil {
				stems[dir] = map[string]bool{}
			}
			stems[dir][reads.ModuleOf(abs)] = true
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(stems)) {
		entries, _ := os.ReadDir(dir) // tasks could not list it either
		var paths []string
		for _, e := range entries {
			name := e.Name()
			isLeftover := strings.HasPrefix(name, ".") || strings.HasSuffix(name, "~") || slices.Contains([]string{".log", ".out", ".err", ".tmp", ".bak"}, filepath.Ext(name))
			if !isLeftover && (!f.isTop(dir) || stems[dir][reads.ModuleOf(name)] && !reads.IsSourceText(name)) {
				paths = append(paths, filepath.Join(dir, name))
			}
		}
		if len(paths) <= maxFilesBeside {
			f.addGroup(paths, "beside a data file")
		}
	}
}

// addGroup adds all of the files that may be sent, or none if they do not fit: half a folder would be worse.
func (f *extraFinder) addGroup(paths []string, why string) {
	var group []*inputItem
	var size int64
	for _, abs := range paths {
		info, err := f.files().Stat(abs)
		if err != nil || !info.Mode().IsRegular() || info.Size() > f.o.FileBytes || !f.maySend(abs, info) {
			continue
		}
		group, size = append(group, &inputItem{abs: abs, name: f.rel(abs), size: info.Size(), why: why}), size+info.Size()
		if len(group) > f.filesLeft || size > f.bytesLeft {
			return
		}
	}
	for _, it := range group {
		f.closed[it.abs] = true
	}
	f.found, f.filesLeft, f.bytesLeft = append(f.found, group...), f.filesLeft-len(group), f.bytesLeft-size
}

func (f *extraFinder) maySend(abs string, info fs.FileInfo) bool {
	name := f.rel(abs)
	if hasParentIn(f.closed, abs) || !utf8.ValidString(name) || len(name) > reads.MaxPathBytes || f.isOwnOutput(info) || f.watcher.isCovered(abs, false) {
		return false
	}
	for at := abs; !dirContains(at, f.dir); at = filepath.Dir(at) {
		if slices.Contains(skippedDirs, filepath.Base(at)) || at != abs && f.isIgnored(at, true, false) {
			return false
		}
	}
	real, err := f.files().evalSymlinks(abs)
	if err != nil || !f.containsReal(real) && filepath.Dir(real) != f.realFolderOf(abs) || f.environmentOf(filepath.Dir(abs)) != "" {
		return false
	}
	isOutput := !f.isProgram(abs, info.Size()) && slices.ContainsFunc(f.logs, func(log *project.AccessLog) bool { return log.Role(abs, f.dir) == project.Output })
	return !isOutput && !hasSecretName(name) && !hasSecretName(filepath.Base(real)) && !holdsSecret(f.spec, abs, info) && !holdsPrivateKey(abs, info)
}

func (f *extraFinder) realFolderOf(abs string) string {
	real, _ := f.files().evalSymlinks(filepath.Dir(abs))
	return real
}

var credentialFolders = []string{".ssh", ".aws", ".azure", ".kube", ".docker", ".gnupg", "gcloud", "secrets", ".secrets"}

// secretNames are patterns for the names of files with credentials, in lower case.
var secretNames = []string{
	"*.env", ".envrc", "*netrc", ".npmrc", ".pypirc", ".pgpass", ".htpasswd", "*.pem", "*.key", "*.p12", "*.pfx", "*.jks", "*.tfvars", "*.tfstate", "id_rsa*", "id_ed25519*", "kaggle.json", "kubeconfig",
	"*secret*", "*credential*", "*password*", "*api?key*", "*apikey*", "*service?account*", "token", "token.*", "*[^a-z]token", "*[^a-z]token.*",
}

// hasSecretName reports whether a relative path is named like a file with credentials.
func hasSecretName(name string) bool {
	elements := strings.Split(strings.ToLower(name), "/")
	base := elements[len(elements)-1]
	return project.IsDotenv(base) || slices.ContainsFunc(elements, func(e string) bool { return slices.Contains(credentialFolders, e) }) ||
		slices.ContainsFunc(secretNames, func(pattern string) bool {
			ok, _ := filepath.Match(pattern, base) // the patterns are valid
			return ok
		})
}

// holdsSecret reports whether a file has the value of one of the job's secrets.
func holdsSecret(spec *volleyv1.JobSpec, abs string, info fs.FileInfo) bool {
	return len(spec.GetSecrets()) > 0 && info.Mode().IsRegular() && info.Size() <= maxSecretFileBytes && secretIn(spec.GetSecrets(), abs) != ""
}

func holdsPrivateKey(abs string, info fs.FileInfo) bool {
	const maxKeyBytes = 8 << 10
	return info.Size() <= maxKeyBytes && secretIn([]*volleyv1.Secret{{Name: "key", Value: "PRIVATE KEY-----"}}, abs) != ""
}
